//go:build integration

package faults

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"uuid"

	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
)

// disk is an ext4 file system on a loop device that can simulate a power loss,
// which discards all unflushed data. It comes with a fake boot ID that changes
// after each loss.
type disk struct {
	t     *testing.T
	image string
	mount string // mount point
	boot  string // file with the boot ID
}

const diskSize = 256 << 20 // bytes; the image is sparse

// newDisk creates a disk and mounts it at path. It returns an error if this
// machine does not support that.
func newDisk(t *testing.T, path string) (*disk, error) {
	d := &disk{t: t, image: path + ".img", mount: path, boot: path + ".boot"}
	d.reboot()
	f, err := os.Create(d.image)
	if err != nil {
		return nil, err
	}
	if err := errors.Join(f.Truncate(diskSize), f.Close(), os.Mkdir(d.mount, 0o700), run("mkfs.ext4", "-q", "-F", d.image)); err != nil {
		return nil, err
	}
	if err := d.attach(); err != nil {
		return nil, err
	}
	t.Cleanup(func() {
		if d.attached() {
			d.detach()
		}
	})
	return d, nil
}

func run(name string, args ...string) error {
	if out, err := exec.Command(name, args...).CombinedOutput(); err != nil {
		return errors.New(name + " " + strings.Join(args, " ") + ": " + err.Error() + ": " + string(out))
	}
	return nil
}

// attach mounts the disk, which replays the ext4 journal. Unmounting frees the
// loop device.
func (d *disk) attach() error { return run("mount", "-t", "ext4", "-o", "loop", d.image, d.mount) }

func (d *disk) attached() bool {
	mounts, err := os.ReadFile("/proc/self/mounts")
	if err != nil {
		d.t.Error(err)
	}
	return strings.Contains(string(mounts), " "+d.mount+" ")
}

// detach unmounts the disk and waits until the loop device is free, so that no
// cached data survives into the next mount.
func (d *disk) detach() {
	d.t.Helper()
	if err := run("umount", d.mount); err != nil {
		d.t.Error(err)
		return
	}
	poll.Until(d.t, live.Patience, d.image+" is free", func() bool {
		out, err := exec.Command("losetup", "--associated", d.image).Output()
		return err == nil && len(out) == 0
	})
}

// From linux/fs/ext4/ext4.h.
const (
	ext4Shutdown   = 0x8004587d // EXT4_IOC_SHUTDOWN, _IOR('X', 125, __u32)
	withoutJournal = 2          // EXT4_GOING_FLAGS_NOLOGFLUSH
)

// cut simulates a power loss. Unflushed data and later writes never reach the
// disk.
func (d *disk) cut() error {
	f, err := os.Open(d.mount)
	if err != nil {
		return err
	}
	return errors.Join(unix.IoctlSetPointerInt(int(f.Fd()), ext4Shutdown, withoutJournal), f.Close())
}

// reboot generates a new boot ID.
func (d *disk) reboot() {
	if err := os.WriteFile(d.boot, []byte(uuid.New().String()+"\n"), 0o444); err != nil {
		d.t.Fatal(err)
	}
}

func (d *disk) bootID() string {
	b, err := os.ReadFile(d.boot)
	if err != nil {
		d.t.Fatal(err)
	}
	return strings.TrimSpace(string(b))
}

// wrapper returns a command prefix that shows a node this disk's boot ID. It
// also unmounts the other disks in the node's namespace, which would otherwise
// keep them busy.
func (d *disk) wrapper(others []*disk) []string {
	script := `mount --bind "$1" /proc/sys/kernel/random/boot_id || exit
shift
while [ "$1" != -- ]; do
	if grep -q " $1 " /proc/self/mounts; then umount "$1" || exit; fi
	shift
done
shift
exec "$@"`
	wrap := []string{"unshare", "--mount", "sh", "-c", script, "sh", d.boot}
	for _, o := range others {
		if o != d {
			wrap = append(wrap, o.mount)
		}
	}
	return append(wrap, "--")
}

// needsPower skips the test if this machine cannot simulate a power loss.
func needsPower(t *testing.T) {
	t.Helper()
	const needs = "needs root, mkfs.ext4, losetup, mount, unshare and an ext4 that can be shut down: "
	if os.Geteuid() != 0 {
		t.Skip(needs + "this is an ordinary user")
	}
	if !live.Mounts() {
		t.Skip(needs + "a mount namespace cannot be created here")
	}
	for _, tool := range []string{"mkfs.ext4", "losetup", "mount", "umount", "unshare"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skip(needs + err.Error())
		}
	}
	dir, err := os.MkdirTemp("", "cpctl-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	d, err := newDisk(t, filepath.Join(dir, "probe"))
	if err != nil {
		t.Skip(needs + err.Error())
	}
	seen, err := exec.Command("unshare", append(d.wrapper(nil), "cat", "/proc/sys/kernel/random/boot_id")[1:]...).CombinedOutput()
	if err != nil || strings.TrimSpace(string(seen)) != d.bootID() {
		t.Skipf("%sanother boot id cannot be shown: %v: %s", needs, err, seen)
	}
	if err := d.cut(); err != nil {
		t.Skipf("%s%v", needs, err)
	}
}

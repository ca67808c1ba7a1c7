package usage

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/internal/base/network"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/reader"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/tempdir"
)

const day = store.Duration(24 * time.Hour)

var start = store.TimeOf(time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC))

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func uid(i int) string { return fmt.Sprintf("01932c4e-7b1a-7c3d-9a54-%012d", i) }

// use returns a usage report for the client numbered i.
func use(i int, secretID string, at store.Time) cluster.Use {
	return cluster.Use{Tenant: "acme", ClientID: fmt.Sprint("client-", i), UID: uid(i), SecretID: secretID, Time: at}
}

// imageWith returns a state with n clients in the tenant acme. Each has the secret s2 and the revoked secret s1.
func imageWith(t testing.TB, n int) *store.Image {
	tx := store.NewImage().Begin()
	tenant, err := store.CompleteTenant(nil, []byte(`{"slug":"acme"}`))
	check(t, err)
	tenant.UID = uid(999_999)
	check(t, tx.Load(store.TenantPath("acme"), store.Encode(tenant)))
	client, err := store.CompleteClient(nil, "acme", "new", []byte(`{"grant_types":["client_credentials"]}`))
	check(t, err)
	client.Secrets = []store.Secret{{ID: "s2", State: store.SecretActive, Hint: "...", Hash: "sha256$" + strings.Repeat("A", 22) + "$" + strings.Repeat("A", 43), CreatedAt: start}}
	client.EndedSecrets = []store.EndedSecret{{ID: "s1", EndedAt: start}}
	for i := range n {
		client.ClientID, client.UID = fmt.Sprint("client-", i), uid(i)
		check(t, tx.Load(store.ClientPath("acme", client.ClientID), store.Encode(client)))
	}
	img, _ := tx.Freeze(1, 1)
	return img
}

// fetch returns all pages after a cursor, and advances it.
func fetch(from *Table, cursor *cluster.UsageCursor) (uses []cluster.Use) {
	for more := true; more; {
		page := from.Page(*cursor, nil)
		uses, *cursor, more = append(uses, page.Uses...), page.Cursor, page.More
	}
	return uses
}

func clientsOf(uses []cluster.Use) []cluster.Use {
	return slices.DeleteFunc(uses, func(u cluster.Use) bool { return u.ClientID == "" })
}

func TestReportAcceptsOnlyExistingClientsAndSecrets(t *testing.T) {
	img, now := imageWith(t, 2), start.Add(day)
	otherUID, otherTenant, coverage := use(0, "s2", now), use(0, "s2", now), cluster.Use{Tenant: "acme", UID: img.TenantUID("acme"), Since: 1, Time: now}
	otherUID.UID, otherTenant.Tenant = uid(1), "globex"
	var table Table
	invalid := []cluster.Use{use(2, "", now), use(0, "s3", now), use(0, "s", now), use(0, "s2", 0), otherUID, otherTenant, coverage, {}}
	if n := table.Report(img, invalid, now); n != 0 || len(table.entries) != 0 {
		t.Fatalf("accepted %d invalid reports: %v", n, table.entries)
	}

	table.Report(img, []cluster.Use{use(0, "s2", now.Add(day)), use(0, "s1", start+2), use(0, "s1", start+1), use(1, "", start)}, now)
	want := []cluster.Use{use(0, "s2", now), use(0, "s1", start+2), use(1, "", start)}
	if got := table.Take(); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestObservationPeriodRestartsAfterAGapInReports(t *testing.T) {
	img := imageWith(t, 1)
	var table Table
	reportOn := func(days store.Duration) cluster.Use {
		table.Report(img, []cluster.Use{use(0, "", 1)}, start.Add(days*day)) // the reported time is old, which must not affect the result
		return table.entries[1].Use
	}
	reportOn(0)
	afterWeekend := reportOn(3)
	assert.Equal(t, start, afterWeekend.Since, "Since")
	assert.True(t, Current(img, afterWeekend, start.Add(6*day)), "%+v is current on day 6", afterWeekend)
	assert.False(t, Current(img, afterWeekend, start.Add(7*day)), "%+v is current on day 7", afterWeekend)
	old := table.entries[1].Use
	reportOn(7)
	table.Merge(img, []cluster.Use{old}, start.Add(7*day))
	if c := table.entries[1]; c.Since != start.Add(7*day) {
		t.Errorf("after four days without reports, the coverage is %+v", c)
	}
}

func TestMembersExchangeUsageIncrementallyUntilItIsPruned(t *testing.T) {
	const clients = 2*pageSize + 1
	img, now := imageWith(t, clients), start.Add(day)
	var a, b Table
	var atA, atB cluster.UsageCursor
	for i := range clients {
		a.Report(img, []cluster.Use{use(i, "s2", start)}, now)
	}
	b.Merge(img, fetch(&a, &atA), now)
	if n := len(clientsOf(fetch(&b, &atB))); n != clients {
		t.Fatalf("the first fetch passes on %d uses, want %d", n, clients)
	}

	a.Report(img, []cluster.Use{use(7, "s2", now)}, now)
	news := fetch(&a, &atA)
	b.Merge(img, news, now)
	if got := clientsOf(news); !slices.Equal(got, []cluster.Use{use(7, "s2", now)}) {
		t.Errorf("the news are %v", got)
	}
	if echo := fetch(&b, &atB); len(echo) != 0 {
		t.Errorf("the second member passes on %v", echo)
	}

	b.Prune(imageWith(t, 8), now)
	if got := clientsOf(fetch(&b, &atB)); len(got) != 8 || got[7].Time != now {
		t.Errorf("after most clients were deleted, the table has %v", got)
	}
}

func TestLoadSkipsDamagedLines(t *testing.T) {
	img, path := imageWith(t, 50), filepath.Join(t.TempDir(), FileName)
	var saved Table
	for i := range 50 {
		saved.Report(img, []cluster.Use{use(i, "s2", start)}, start)
	}
	_, err := saved.Save(path)
	check(t, err)
	intact, err := os.ReadFile(path)
	check(t, err)

	random := rand.New(rand.NewPCG(1, 2))
	for damages := range 200 {
		damaged := slices.Clone(intact)
		for range damages % 5 {
			damaged[random.IntN(len(damaged))] = byte(random.IntN(256))
		}
		check(t, os.WriteFile(path, damaged, 0o600))
		var loaded Table
		if err := loaded.Load(path, img, start); damages%5 == 0 {
			check(t, err)
		}
		if n := len(loaded.entries); n > len(saved.entries) || n < len(saved.entries)-3*(damages%5) { // two lines and the coverage
			t.Fatalf("loaded %d of %d entries from:\n%s", n, len(saved.entries), damaged)
		}
	}
}

// The client of a damaged line would otherwise look unused.
func TestLoadDropsTheCoverageAfterADamagedLine(t *testing.T) {
	img, path := imageWith(t, 3), filepath.Join(t.TempDir(), FileName)
	var saved Table
	for i := range 3 {
		saved.Report(img, []cluster.Use{use(i, "s2", start)}, start)
	}
	_, err := saved.Save(path)
	check(t, err)
	content, err := os.ReadFile(path)
	check(t, err)
	check(t, os.WriteFile(path, []byte(strings.Replace(string(content), `"client_id"`, `client_id"`, 1)), 0o600))

	var loaded Table
	assert.ErrorContains(t, loaded.Load(path, img, start), "1 of 4 lines")
	assert.Len(t, loaded.uses(), 2)
	assert.False(t, slices.ContainsFunc(loaded.uses(), isCoverage), "the table has coverage")
}

func isCoverage(u cluster.Use) bool { return u.ClientID == "" }

func TestTransferAddsCoverageWithTheLastPage(t *testing.T) {
	const clients = pageSize + 1
	img := imageWith(t, clients)
	var from, to Table
	for i := range clients {
		from.Report(img, []cluster.Use{use(i, "s2", start)}, start)
	}

	transfer := Transfer{To: &to}
	first := from.Page(transfer.Cursor, nil)
	assert.True(t, slices.ContainsFunc(first.Uses, isCoverage), "the first page has no coverage")
	transfer.AddPage(img, first, start)
	assert.False(t, slices.ContainsFunc(to.uses(), isCoverage), "the coverage is visible before the last page")

	transfer.AddPage(img, from.Page(transfer.Cursor, nil), start)
	assert.ElementsMatch(t, from.uses(), to.uses())
}

// Coverage without the uses that follow it in the file would make their clients look unused.
func TestLoadAddsCoverageOnlyAfterAllUses(t *testing.T) {
	const clients = batchSize + 1
	img, dir := imageWith(t, clients), t.TempDir()
	var saved Table
	for i := range clients {
		saved.Report(img, []cluster.Use{use(i, "s2", start)}, start)
	}
	path := filepath.Join(dir, FileName)
	_, err := saved.Save(path)
	check(t, err)

	// Entries are only appended, so a concurrent reader sees them in this order.
	var complete Table
	check(t, complete.Load(path, img, start))
	assert.Equal(t, clients, slices.IndexFunc(fetch(&complete, new(cluster.UsageCursor)), isCoverage), "position of the coverage")

	// Loading ends at a line that is too long, and the uses after it are lost.
	content, err := os.ReadFile(path)
	check(t, err)
	lines := strings.SplitAfter(string(content), "\n")
	lines[10] = strings.Repeat("\x00", maxLine+1)
	check(t, os.WriteFile(path, []byte(strings.Join(lines, "")), 0o600))
	var partial Table
	assert.ErrorIs(t, partial.Load(path, img, start), bufio.ErrTooLong)
	uses := fetch(&partial, new(cluster.UsageCursor))
	assert.Len(t, uses, 9)
	assert.False(t, slices.ContainsFunc(uses, isCoverage), "a partly loaded table has coverage")
}

// listen receives reports for a table in dir.
func listen(t testing.TB, dir string, table *Table, img *store.Image) {
	t.Cleanup(Listen(Socket{Dir: dir, Group: os.Getgid(), Network: network.For(dir), Log: slog.New(slog.DiscardHandler),
		Report: func(uses []cluster.Use) int { return table.Report(img, uses, store.TimeOf(time.Now())) }}))
}

func send(t testing.TB, dir, lines string) string {
	conn, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: filepath.Join(dir, SocketName)})
	check(t, err)
	defer conn.Close()
	_, err = io.WriteString(conn, lines)
	check(t, err)
	check(t, conn.CloseWrite())
	response, _ := bufio.NewReader(conn).ReadString('\n')
	return response
}

func TestSocketCountsAcceptedAndIgnoredLines(t *testing.T) {
	dir := tempdir.Short(t)
	listen(t, dir, new(Table), imageWith(t, 1))
	line := `{"tenant":"acme","client_id":"client-0","uid":"` + uid(0) + `","secret_id":"s2","time":"2026-01-01T01:00:00.123+01:00"}`
	if got := send(t, dir, "\uFEFF"+line+"\r\n\nnot JSON\n"+strings.Replace(line, "s2", "s9", 1)+"\n"+line); got != `{"accepted":2,"ignored":2}`+"\n" {
		t.Errorf("got %q", got)
	}
	if got := send(t, dir, strings.Repeat(" ", maxLine)+line); got != "" {
		t.Errorf("the response to a line that is too long is %q", got)
	}
}

func TestReporterKeepsReportsUntilTheSocketExists(t *testing.T) {
	dir := tempdir.Short(t)
	files, err := reader.Open(dir)
	check(t, err)
	reporter := reader.NewReporter(files)
	reporter.Used(&reader.Client{Tenant: "acme", ClientID: "client-0", UID: uid(0)}, &reader.Secret{ID: "s2"})
	if reporter.Flush() == nil {
		t.Fatal("Flush succeeds without a socket")
	}

	var table Table
	listen(t, dir, &table, imageWith(t, 1))
	poll.Until(t, time.Minute, "the report arrives by itself", func() bool {
		uses := table.Take()
		return len(uses) == 1 && uses[0].SecretID == "s2"
	})
}

// BenchmarkMinute measures one minute of work on one member of a three-node cluster,
// in which every member receives a report for each of 100,000 clients. It includes a
// save, although a table of that size is saved only every six minutes.
func BenchmarkMinute(b *testing.B) {
	const clients = 100_000
	img, dir := imageWith(b, clients), tempdir.Short(b)
	var table Table
	var cursors [2]cluster.UsageCursor
	listen(b, dir, &table, img)
	cpu := func() time.Duration {
		var usage syscall.Rusage
		check(b, syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
		return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
	}

	var spent time.Duration
	for now := start; b.Loop(); now += 10 {
		var lines strings.Builder
		for i := range clients {
			check(b, json.NewEncoder(&lines).Encode(use(i, "s2", now)))
		}

		before := cpu()
		send(b, dir, lines.String())
		for peer := range cursors { // send a page to the peer, and receive one of the same size
			for more := true; more; {
				encoded, err := json.Marshal(table.Page(cursors[peer], nil))
				check(b, err)
				var page cluster.UsageAnswer
				check(b, json.Unmarshal(encoded, &page))
				table.Merge(img, page.Uses, now)
				cursors[peer], more = page.Cursor, page.More
			}
		}
		_, err := table.Save(filepath.Join(dir, FileName))
		check(b, err)
		spent += cpu() - before
	}
	b.ReportMetric(100*spent.Seconds()/float64(b.N)/Interval.Seconds(), "%core")
}

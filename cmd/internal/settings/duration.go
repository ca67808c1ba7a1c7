package settings

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cpctl/cpctl/internal/base/failover"
)

// ambiguousDuration is a duration without a unit, which other programs read as milliseconds or days, or one in
// minutes, whose m may be meant as ms or as months.
type ambiguousDuration struct {
	text   string
	number int
	unit   time.Duration // time.Second or time.Minute
}

// parseAmbiguous reports false for text with any other unit, and for zero.
func parseAmbiguous(text string) (ambiguousDuration, bool) {
	d := ambiguousDuration{text: text, unit: time.Second}
	digits, inMinutes := strings.CutSuffix(text, "m")
	if inMinutes {
		d.unit = time.Minute
	}
	var err error
	d.number, err = strconv.Atoi(digits)
	return d, err == nil && d.number > 0
}

func (d ambiguousDuration) length() time.Duration { return time.Duration(d.number) * d.unit }

// meaning returns a sentence such as "30 means 30 seconds".
func (d ambiguousDuration) meaning() string {
	unit := "second"
	if d.unit == time.Minute {
		unit = "minute"
	}
	if d.number != 1 {
		unit += "s"
	}
	return fmt.Sprintf("%s means %d %s", d.text, d.number, unit)
}

// doubt returns the meaning of d with the given advice.
func (d ambiguousDuration) doubt(format string, args ...any) Doubt {
	return Doubt{Problem: d.meaning(), Advice: fmt.Sprintf(format, args...)}
}

// doubtDuration reports a duration whose unit is probably wrong.
func doubtDuration(v Value) Doubt {
	d, ok := parseAmbiguous(v.Text)
	if !ok {
		return Doubt{}
	}

	isSmallNumber := d.unit == time.Second && d.number <= 99
	switch v.Flag.Name {
	case "heartbeat-timeout", "election-timeout":
		return doubtRaftTimeout(v.Flag.Name, d)
	case "history-keep":
		doubt := doubtRetention(d)
		if doubt.Problem != "" {
			doubt.Problem += ", so the node ignores it" // see [IgnoresHistoryKeep]
		}
		return doubt
	case "cert-ttl":
		return doubtRetention(d)
	case "backup-every": // less than a minute is refused
		if isSmallNumber {
			return d.doubt("add a unit, as in %[1]dm, %[1]dh or %[1]dd", d.number)
		}
	case "after", "expiring", "overlap", "since", "ttl", "until", "verify-until": // usually hours or days
		if isSmallNumber {
			return d.doubt("add a unit, as in %[1]ds, %[1]dh or %[1]dd", d.number)
		}
	}
	return Doubt{}
}

// IgnoresHistoryKeep reports whether the value of --history-keep that counts is doubtful. A node must not use
// it, because its first start would delete history for good, before anybody reads the warning.
func IgnoresHistoryKeep(values []Value) bool {
	for _, v := range slices.Backward(values) {
		if v.Flag.Name == "history-keep" {
			return doubtDuration(v).Problem != ""
		}
	}
	return false
}

// doubtRetention checks a duration that is usually days or months.
func doubtRetention(d ambiguousDuration) Doubt {
	wholeHours := d.length()%time.Hour == 0 // whoever writes 3600 knows that it means seconds
	if d.length() >= 24*time.Hour || wholeHours {
		return Doubt{}
	}
	if d.unit == time.Minute {
		return d.doubt("for months, write %dd, and for minutes, %ds", d.number*30, d.number*60)
	}
	return d.doubt("add a unit, as in %[1]ds, %[1]dh or %[1]dd", d.number)
}

// minAdvisedTimeout is the default heartbeat timeout. A lower number is probably etcd's interval between heartbeats.
const minAdvisedTimeout = 500 * time.Millisecond

// doubtRaftTimeout checks the flag name, which sets one of the two Raft timeouts.
func doubtRaftTimeout(name string, d ambiguousDuration) Doubt {
	if d.length() <= failover.MaxTimeout {
		return Doubt{}
	}

	problem := d.meaning() + ", so a failover can take up to three times as long"
	intended := time.Duration(d.number) * time.Millisecond
	plausible := intended >= minAdvisedTimeout && intended <= failover.MaxTimeout
	if name == "heartbeat-timeout" && plausible { // an election timeout is refused if it is below the heartbeat timeout
		return Doubt{Problem: problem, Advice: fmt.Sprintf("for milliseconds, write %dms", d.number)}
	}
	return Doubt{Problem: problem, Advice: "remove the setting to get the default"}
}

package gateserver

import (
	"bytes"
	"encoding/json"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"unicode"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/internal/base/logbuffer"
	"github.com/cpctl/cpctl/pkg/gate"
)

func logToken(l *AccessLog, token *gate.Token) {
	l.serve(httptest.NewRecorder(), httptest.NewRequest("GET", "/", nil), func(w http.ResponseWriter, _ *http.Request) {
		noteVerdict(w, token, nil)
		w.WriteHeader(http.StatusEarlyHints)
		w.WriteHeader(http.StatusAccepted)
	})
}

// A subject cannot add a field or a line, or send commands to a terminal.
func TestAccessLogKeepsTextAsText(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	pieces := []string{"ana", " ", "\n", `","status":200`, `\`, "\x1b[2J", "\x7f", "\u009b", "\u202e", "\u2028", "é", "\xff"}
	var output bytes.Buffer
	out := logbuffer.New(&output, logbuffer.DefaultSize, nil)
	log := NewAccessLog(out)
	log.Flush()
	subjects := make([]string, 500)
	for i := range subjects {
		for range random.IntN(6) {
			subjects[i] += pieces[random.IntN(len(pieces))]
		}
		logToken(log, &gate.Token{Subject: subjects[i], EarlierClients: "app mcp"})
	}
	log.Flush()
	if err := out.Close(); err != nil {
		t.Fatal(err)
	}

	for _, subject := range subjects {
		line, _ := output.ReadString('\n')
		var got struct {
			Subject string
			Earlier []string `json:"earlier_clients"`
			Status  int
		}
		err := json.Unmarshal([]byte(line), &got)
		require.NoError(t, err, "%q is logged as %q", subject, line)
		require.Equal(t, string([]rune(subject)), got.Subject)
		require.Equal(t, []string{"app", "mcp"}, got.Earlier, "subject %q", subject)
		require.Equal(t, http.StatusAccepted, got.Status, "subject %q", subject)
		unprintable := func(r rune) bool { return r != '\n' && !unicode.IsPrint(r) }
		require.False(t, strings.ContainsFunc(line, unprintable), "%q has an unprintable character", line)
	}
}

func TestAccessLogNamesTheAddressThatTheProxyReports(t *testing.T) {
	for want, headers := range map[string][]string{
		"":            nil,
		"192.0.2.7":   {"192.0.2.7"},
		"2001:db8::1": {"forged, 10.0.0.1", "10.0.0.2, 2001:db8::1"},
	} {
		var output bytes.Buffer
		out := logbuffer.New(&output, logbuffer.DefaultSize, nil)
		log := NewAccessLog(out)
		r := httptest.NewRequest("GET", "/", nil)
		r.RemoteAddr, r.Header["X-Forwarded-For"] = "127.0.0.1:4000", headers
		log.serve(httptest.NewRecorder(), r, http.NotFound)
		log.Flush()
		out.Close()

		var got struct {
			Address      string
			ForwardedFor string `json:"forwarded_for"`
		}
		assert.NoError(t, json.Unmarshal(output.Bytes(), &got), "%q is logged as %s", headers, &output)
		assert.Equal(t, "127.0.0.1", got.Address, "headers %q", headers)
		assert.Equal(t, want, got.ForwardedFor, "headers %q", headers)
	}
}

func TestAccessLogWaitsForTheReadyLine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var output bytes.Buffer
		out := logbuffer.New(&output, logbuffer.DefaultSize, nil)
		log := NewAccessLog(out)
		const requests = 1000
		for range requests {
			logToken(log, nil)
		}
		time.Sleep(time.Minute)
		out.Write([]byte("ready\n"))
		log.Flush()
		logToken(log, nil) // which needs no further call
		time.Sleep(time.Minute)
		out.Close()

		lines, dropped := strings.Count(output.String(), "}\n"), log.droppedLines()
		assert.True(t, strings.HasPrefix(output.String(), "ready\n{"),
			"the output starts with %.20q, want the ready line and then JSON", output.String())
		assert.NotZero(t, dropped, "dropped lines")
		assert.Equal(t, requests+1, lines+dropped, "%d written and %d dropped lines", lines, dropped)
	})
}

package reader

import (
	"encoding/json"
	"time"
)

// Duration is a [time.Duration] that documents encode as a string such as "15m", or "" for zero.
type Duration time.Duration

// UnmarshalJSON decodes a string in the format of [time.ParseDuration].
func (d *Duration) UnmarshalJSON(b []byte) error {
	var s string
	if err := json.Unmarshal(b, &s); err != nil || s == "" {
		*d = 0
		return err
	}
	v, err := time.ParseDuration(s)
	*d = Duration(v)
	return err
}

// Std returns d as a time.Duration.
func (d Duration) Std() time.Duration { return time.Duration(d) }

func (d Duration) String() string { return time.Duration(d).String() }

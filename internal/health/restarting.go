package health

import "encoding/json"

// IsRestarting returns NodeReport.Restarting of an encoded report.
func IsRestarting(raw json.RawMessage) bool {
	var r struct {
		Restarting bool `json:"restarting"`
	}
	return json.Unmarshal(raw, &r) == nil && r.Restarting
}

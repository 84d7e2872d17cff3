package settings

import (
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/config"
)

// CloudWarnings returns what an operator must know about a command in a cloud. file is under the resulting settings.
func CloudWarnings(c state.SetCommand, file *config.Config, instances []state.Instance, t state.Tiebreak) (warnings []string) {
	if notByARP := file.Delivered(instances, config.ByCloud, config.ByProvider, config.ByOther); len(notByARP) > 0 && c.Drain != nil && *c.Drain > 0 {
		warnings = append(warnings, "--drain has no effect on "+notByARP[0].String()+", because connections drain only where ARP moves an address")
	}
	changesGuarantee := c.Cloud != nil || c.Require != nil
	singleWriter := file.SelectsWriter() && len(file.Delivered(instances, config.ByCloud)) > 0
	if changesGuarantee && singleWriter && t.Mode != state.TiebreakRegister {
		warnings = append(warnings, "a single writer answers only on its owner, so each move is an outage until the provider has finished; "+
			"a pair then needs a register to survive the loss of its owner: raftvip tiebreak set s3://BUCKET/PREFIX (docs/registers.md)")
	}
	return warnings
}

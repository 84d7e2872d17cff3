package compat

// kindsOfCluster are those of testdata/written/record.sh, in the order in which releases have added them.
var kindsOfCluster = []string{"voters", "lan", "register", "service", "settings", "cloud", "page", "routed"}

// recordedKinds says how many of those kinds were recorded with each release.
var recordedKinds = map[string]int{
	"6c70adf5": 3, "663eb8be": 4, "55039196": 5, "65ed2457": 6, "0eb6eba4": 6, "23aa12c0": 6, "cbb6ade5": 6, "d5290bb8": 6,
	"c3a4bdd5": 7, "e921b8fb": 7, "f0898e76": 7, "b6e7f973": 8, "4725f76d": 8,
}

func isVoters(kind string) bool { return kind == "voters" }
func isPair(kind string) bool   { return !isVoters(kind) }

// archivesOf returns the names in testdata/written of some kinds, without their extension.
func archivesOf(wanted func(kind string) bool) (names []string) {
	for commit, kinds := range recordedKinds {
		for _, kind := range kindsOfCluster[:kinds] {
			if wanted(kind) {
				names = append(names, commit+"-"+kind)
			}
		}
	}
	return names
}

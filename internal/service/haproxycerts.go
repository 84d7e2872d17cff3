package service

import (
	"crypto/sha1"
	"encoding/pem"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// This file finds the certificates of HAProxy that a reload would replace.

// fingerprint matches that of the certificate in the answer to "show ssl cert NAME".
var fingerprint = regexp.MustCompile(`(?m)^SHA1 FingerPrint: (\w+)`)

// certificatesUnchanged returns an error unless each certificate in use is also in a file that the proxy loads. ask is the runtime API.
func certificatesUnchanged(ask func(command string) (string, error), conf directives) error {
	list, err := ask("show ssl cert")
	if err != nil {
		return fmt.Errorf("its certificates are unknown: %w", err)
	}
	// A proxy that cannot change certificates, or a socket that may not, has no such heading.
	_, list, _ = strings.Cut(list, "# filename\n")
	names := strings.FieldsFunc(list, func(r rune) bool { return r == '\n' })
	written := fingerprintsIn(slices.Concat(names, conf.storedCertificates()))
	for _, name := range names {
		if strings.ContainsAny(name, " \t;\\") { // these end an argument or a command
			return fmt.Errorf("its certificate %s is unknown, because of a character in that name", name)
		}
		details, err := ask("show ssl cert " + name)
		if err != nil {
			return fmt.Errorf("its certificate %s is unknown: %w", name, err)
		}
		inUse, servesNobody := fingerprint.FindStringSubmatch(details), strings.Contains(details, "\nStatus: Empty\n")
		if !servesNobody && (inUse == nil || !written[inUse[1]]) {
			return fmt.Errorf("a reload would change its certificate %s", name)
		}
	}
	return nil
}

// storedCertificates returns the possible files of the sections crt-store, whose certificates HAProxy lists under other names.
func (conf directives) storedCertificates() (paths []string) {
	for _, args := range conf.named("load") {
		for _, file := range valuesOf(args, "crt") {
			paths = append(paths, file)
			for _, base := range conf.named("crt-base") {
				paths = append(paths, filepath.Join(base[0], file))
			}
		}
	}
	return paths
}

// fingerprintsIn returns those of the certificates in some files, as HAProxy prints them.
func fingerprintsIn(paths []string) map[string]bool {
	all := make(map[string]bool)
	for _, path := range paths {
		content, _ := os.ReadFile(path) // an unreadable file has no certificate
		for block, rest := pem.Decode(content); block != nil; block, rest = pem.Decode(rest) {
			all[fmt.Sprintf("%X", sha1.Sum(block.Bytes))] = true
		}
	}
	return all
}

// SPDX-License-Identifier: Apache-2.0

package client

import (
	"crypto/tls"
	"encoding/json"
	"errors"
	"os"
	"strings"
	"testing"
)

func TestSharedRevocationLists(t *testing.T) {
	const folder = "../../../Tests/revocation/"
	manifest, err := os.ReadFile(folder + "manifest.json")
	check(t, err)
	var cases []struct{ Name, CA, Certificate, CRL, Result string }
	check(t, json.Unmarshal(manifest, &cases))
	equal(t, len(cases) > 0, true)
	for _, c := range cases {
		chain, err := readCertificates(pemSource{what: "certificate", path: folder + c.Certificate})
		check(t, err)
		config, err := LoadTLS(TLSFiles{CA: folder + c.CA, CRL: folder + c.CRL})
		if err == nil {
			err = config.VerifyConnection(tls.ConnectionState{PeerCertificates: chain})
		}
		result := "another error"
		switch {
		case err == nil:
			result = "accepted"
		case strings.Contains(err.Error(), "is revoked"):
			result = "revoked"
		case strings.Contains(err.Error(), "CRL") && !errors.Is(err, os.ErrNotExist):
			result = "bad_list"
		}
		if result != c.Result {
			t.Errorf("%s: got %s (%v), want %s", c.Name, result, err, c.Result)
		}
	}
}

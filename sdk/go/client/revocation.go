package client

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
)

// revocations uses the older API of crypto/x509, because the newer one refuses the lists of version 1 that OpenSSL writes.
type revocations []*pkix.CertificateList

func readRevocations(path string) (revocations, error) {
	if path == "" {
		return nil, nil
	}
	blocks, err := readPEM("CRL", path, "CRL")
	if err != nil {
		return nil, err
	}
	var lists revocations
	for _, block := range blocks {
		list, err := x509.ParseDERCRL(block.Bytes)
		if err != nil {
			return nil, wrap(ErrTLS, "Go cannot read the CRL file "+path, err)
		}
		lists = append(lists, list)
	}
	return lists, nil
}

// check refuses a revoked certificate. It also refuses lists of which none comes from a known CA, because a wrong
// file would otherwise turn revocation off unnoticed.
func (lists revocations) check(chains [][]*x509.Certificate, authorities []*x509.Certificate) error {
	isMatched := len(lists) == 0
	for _, list := range lists {
		for _, ca := range authorities {
			isMatched = isMatched || ca.CheckCRLSignature(list) == nil
		}
		for _, chain := range chains {
			for i, issuer := range chain[1:] {
				if issuer.CheckCRLSignature(list) != nil {
					continue
				}
				isMatched = true
				for _, revoked := range list.TBSCertList.RevokedCertificates {
					if revoked.SerialNumber.Cmp(chain[i].SerialNumber) == 0 {
						return fmt.Errorf("the certificate %q is revoked", chain[i].Subject)
					}
				}
			}
		}
	}
	if !isMatched {
		return errors.New("no list in the CRL file is signed by a trusted CA; check the path")
	}
	return nil
}

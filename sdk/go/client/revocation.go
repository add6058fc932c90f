package client

import (
	"bytes"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"fmt"
	"strings"
)

var (
	oidReason       = asn1.ObjectIdentifier{2, 5, 29, 21}
	oidAuthorityKey = asn1.ObjectIdentifier{2, 5, 29, 35}
	// removeFromCRL is the encoded reason of an entry that ends a suspension.
	removeFromCRL = []byte{asn1.TagEnum, 1, 8}
)

// revocations uses the older API of crypto/x509, because the newer one refuses the lists of version 1 that OpenSSL writes.
type revocations []*pkix.CertificateList

func readRevocations(path string) (revocations, error) {
	if path == "" {
		return nil, nil
	}
	blocks, err := readPEM(pemSource{what: "CRL", path: path}, "CRL")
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

// check refuses a revoked certificate, and lists from the wrong CA.
func (lists revocations) check(chains [][]*x509.Certificate, authorities []*x509.Certificate) error {
	signers := append([]*x509.Certificate(nil), authorities...)
	for _, chain := range chains {
		signers = append(signers, chain[1:]...)
		for i, issuer := range chain[1:] {
			for _, list := range lists {
				if revokes(list, chain[i]) && issuer.CheckCRLSignature(list) == nil {
					return fmt.Errorf("the certificate %q is revoked", chain[i].Subject)
				}
			}
		}
	}
	return lists.checkOrigins(signers, authorities)
}

func revokes(list *pkix.CertificateList, certificate *x509.Certificate) bool {
	for _, entry := range list.TBSCertList.RevokedCertificates {
		if entry.SerialNumber.Cmp(certificate.SerialNumber) == 0 && !bytes.Equal(extension(entry.Extensions, oidReason), removeFromCRL) {
			return true
		}
	}
	return false
}

// checkOrigins keeps a wrong or damaged file from turning revocation off unnoticed.
func (lists revocations) checkOrigins(signers, authorities []*x509.Certificate) error {
	hasValidList := map[string]bool{}
	var unverified revocations
	for _, list := range lists {
		if isSignedByAny(list, signers) {
			hasValidList[nameKey(list.TBSCertList.Issuer)] = true
		} else {
			unverified = append(unverified, list)
		}
	}
	if len(lists) > 0 && len(hasValidList) == 0 {
		return errors.New("no list in the CRL file is signed by a trusted CA; check the path")
	}
	for _, list := range unverified {
		for _, ca := range signers {
			if namesKeyOf(list, ca) {
				return errNotSignedBy(ca)
			}
		}
		issuer := nameKey(list.TBSCertList.Issuer)
		for _, ca := range authorities {
			var subject pkix.RDNSequence
			if _, err := asn1.Unmarshal(ca.RawSubject, &subject); err != nil {
				return fmt.Errorf("cannot read the name of the CA %q: %w", ca.Subject, err)
			}
			// The list of an earlier CA with the same name may stay beside the current one's.
			if nameKey(subject) == issuer && !hasValidList[issuer] {
				return errNotSignedBy(ca)
			}
		}
	}
	return nil
}

func errNotSignedBy(ca *x509.Certificate) error {
	return fmt.Errorf("a list in the CRL file is not signed by the trusted CA %q; use that CA's current CRL", ca.Subject)
}

func isSignedByAny(list *pkix.CertificateList, signers []*x509.Certificate) bool {
	for _, signer := range signers {
		if signer.CheckCRLSignature(list) == nil {
			return true
		}
	}
	return false
}

// nameKey makes names equal whatever their case and spacing.
func nameKey(name pkix.RDNSequence) string {
	return strings.Join(strings.Fields(strings.ToLower(name.String())), " ")
}

func namesKeyOf(list *pkix.CertificateList, ca *x509.Certificate) bool {
	var key struct {
		ID []byte `asn1:"optional,tag:0"`
	}
	_, err := asn1.Unmarshal(extension(list.TBSCertList.Extensions, oidAuthorityKey), &key)
	return err == nil && len(key.ID) > 0 && bytes.Equal(key.ID, ca.SubjectKeyId)
}

func extension(all []pkix.Extension, id asn1.ObjectIdentifier) []byte {
	for _, e := range all {
		if e.Id.Equal(id) {
			return e.Value
		}
	}
	return nil
}

package client

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/asn1"
	"encoding/pem"
	"errors"
	"fmt"
	"log"
	"net"
	"net/url"
	"strings"
)

// TLSFiles names the PEM files of a client.
type TLSFiles struct {
	// CA holds the CAs that may have signed the node's certificate. The system's CAs are not used.
	CA string
	// Cert and Key are the client's certificate and its unencrypted key. A client with a token needs neither.
	Cert, Key string
	// Identity is a DNS or URI name that the node's certificate must have, such as "gofer://shop/web-1".
	// If it is empty, every node of the CA is accepted.
	Identity string
	// CRL holds revocation lists, and may be empty. A connection fails while the file is unusable.
	CRL string
	// CAData, CertData and KeyData take PEM text, up to 4 MiB, in place of the paths CA, Cert and Key.
	CAData, CertData, KeyData string
	// Logger gets a warning when a file becomes unusable. The default is log.Default().
	Logger interface{ Printf(string, ...any) }
}

// LoadTLS returns a configuration for Options.TLS that checks the node's certificate against the CA and the
// identity, and not against the host that was dialled. Errors match ErrTLS.
//
// Each connection reads the files again, so a renewal needs no restart. While the CA file is unusable, or the
// certificate and its key are, their last good content is used. Certificates keeps the first pair; other pairs
// that you put there are used as they are.
func LoadTLS(files TLSFiles) (*tls.Config, error) {
	if files.Logger == nil {
		files.Logger = log.Default()
	}
	ca := pemSource{"CA", files.CA, files.CAData}
	trusted, err := newRenewable(files.Logger.Printf, func() (trust, error) { return readTrust(ca) }, ca)
	if err != nil {
		return nil, err
	}
	if _, err := readRevocations(files.CRL); err != nil {
		return nil, err
	}
	config := &tls.Config{
		MinVersion: tls.VersionTLS13,
		// Go's own check insists on a host name. VerifyConnection replaces it.
		InsecureSkipVerify: true,
		VerifyConnection: func(state tls.ConnectionState) error {
			cas := trusted.current()
			chains, err := verifyChain(state.PeerCertificates, cas.roots, cas.lower)
			if err != nil {
				return err
			}
			lists, err := readRevocations(files.CRL)
			if err != nil {
				return err
			}
			if err := lists.check(chains, cas.all); err != nil {
				return err
			}
			return verifyNode(state.PeerCertificates[0], files.Identity)
		},
	}
	cert := pemSource{"certificate", files.Cert, files.CertData}
	key := pemSource{"private key", files.Key, files.KeyData}
	if cert.isGiven() || key.isGiven() {
		pairs, err := newRenewable(files.Logger.Printf, func() (tls.Certificate, error) { return readKeyPair(cert, key) }, cert, key)
		if err != nil {
			return nil, err
		}
		loaded := pairs.good
		config.Certificates = []tls.Certificate{loaded}
		config.GetClientCertificate = func(request *tls.CertificateRequestInfo) (*tls.Certificate, error) {
			// The program may have replaced Certificates, which Go ignores beside this function.
			given, isDialled := request.Context().Value(certificatesKey{}).([]tls.Certificate)
			if !isDialled {
				given = config.Certificates
			}
			for _, pair := range given {
				if len(pair.Certificate) > 0 && bytes.Equal(pair.Certificate[0], loaded.Certificate[0]) {
					pair = pairs.current()
				}
				if request.SupportsCertificate(&pair) == nil {
					return &pair, nil
				}
			}
			return new(tls.Certificate), nil // Go sends none in that case, and a token may still admit the client.
		}
	}
	return config, nil
}

// certificatesKey finds, in a handshake's context, the Certificates of the configuration in use, which may be a clone.
type certificatesKey struct{}

// trust is the content of a CA file.
type trust struct {
	all, lower []*x509.Certificate
	roots      *x509.CertPool
}

func readTrust(source pemSource) (trust, error) {
	all, err := readCertificates(source)
	roots, lower := splitAuthorities(all)
	return trust{all: all, lower: lower, roots: roots}, err
}

// readCertificates skips a certificate that Go cannot parse, as long as another one is left: one odd CA in a company's
// bundle must not make the others unusable.
func readCertificates(source pemSource) ([]*x509.Certificate, error) {
	blocks, err := readPEM(source, pemCertificate)
	if err != nil {
		return nil, err
	}
	var certificates []*x509.Certificate
	var cause error
	for _, block := range blocks {
		// In a TRUSTED CERTIFICATE block, OpenSSL's trust settings follow the certificate.
		var first asn1.RawValue
		if _, err := asn1.Unmarshal(block.Bytes, &first); err != nil {
			return nil, failure(ErrTLS, "%s: a certificate is damaged; copy or export it again as PEM", source)
		}
		certificate, err := x509.ParseCertificate(first.FullBytes)
		if err != nil {
			cause = err
			continue
		}
		certificates = append(certificates, certificate)
	}
	if len(certificates) == 0 {
		return nil, wrap(ErrTLS, "Go cannot read the "+source.String(), cause)
	}
	return certificates, nil
}

func readKeyPair(cert, key pemSource) (tls.Certificate, error) {
	certificates, err := readCertificates(cert)
	if err != nil {
		return tls.Certificate{}, err
	}
	keys, err := readPEM(key, pemKey)
	if err != nil {
		return tls.Certificate{}, err
	}
	if len(keys) > 1 {
		return tls.Certificate{}, failure(ErrTLS, "%s has a second private key; keep only the certificate's key", key)
	}
	var chain []byte
	for _, certificate := range certificates {
		chain = append(chain, pem.EncodeToMemory(&pem.Block{Type: pemCertificate, Bytes: certificate.Raw})...)
	}
	pair, err := tls.X509KeyPair(chain, pem.EncodeToMemory(keys[0]))
	if err != nil {
		return tls.Certificate{}, wrap(ErrTLS, "cannot load the client's certificate and key", err)
	}
	return pair, nil
}

// splitAuthorities makes roots only of the CAs that no other CA of the file issued. So a chain is checked up to the
// highest CA, with its name constraints and its expiry.
func splitAuthorities(authorities []*x509.Certificate) (roots *x509.CertPool, lower []*x509.Certificate) {
	issued := func(issuer, ca *x509.Certificate) bool {
		return bytes.Equal(issuer.RawSubject, ca.RawIssuer) && ca.CheckSignatureFrom(issuer) == nil
	}
	roots = x509.NewCertPool()
	for _, ca := range authorities {
		hasIssuer := false
		for _, other := range authorities {
			hasIssuer = hasIssuer || issued(other, ca)
		}
		if hasIssuer && !issued(ca, ca) {
			lower = append(lower, ca)
		} else {
			roots.AddCert(ca)
		}
	}
	return roots, lower
}

func verifyChain(chain []*x509.Certificate, roots *x509.CertPool, lower []*x509.Certificate) ([][]*x509.Certificate, error) {
	if len(chain) == 0 {
		return nil, errors.New("the node sent no certificate")
	}
	leaf, intermediates := chain[0], x509.NewCertPool()
	for _, certificate := range chain[1:] {
		intermediates.AddCert(certificate)
	}
	for _, certificate := range lower {
		intermediates.AddCert(certificate)
	}
	// Verify also requires the purpose serverAuth.
	return leaf.Verify(x509.VerifyOptions{Roots: roots, Intermediates: intermediates})
}

func verifyNode(leaf *x509.Certificate, identity string) error {
	for _, unit := range leaf.Subject.OrganizationalUnit {
		if strings.EqualFold(unit, "read-only") || strings.EqualFold(unit, "read-write") {
			return errors.New("the peer has the certificate of a client, not of a node")
		}
	}
	if identity == "" || (!strings.Contains(identity, ":") && leaf.VerifyHostname(identity) == nil) {
		return nil
	}
	names := append([]string(nil), leaf.DNSNames...)
	// Go spells a parsed URI in its own way, so the identity is parsed too.
	wanted, err := url.Parse(identity)
	for _, uri := range leaf.URIs {
		if err == nil && uri.String() == wanted.String() {
			return nil
		}
		names = append(names, uri.String())
	}
	return fmt.Errorf("the node's certificate is for %q, not for %q", names, identity)
}

func tlsFor(given *tls.Config, address string) *tls.Config {
	config := given.Clone()
	config.MinVersion = tls.VersionTLS13
	config.NextProtos = []string{"goferbroke/1"}
	if host, _, err := net.SplitHostPort(address); err == nil && config.ServerName == "" {
		config.ServerName = host
	}
	return config
}

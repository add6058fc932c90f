package client

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"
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
}

// LoadTLS returns a configuration for Options.TLS that checks the node's certificate against the CA and the
// identity, and not against the host that was dialled. It reads no revocation list. Errors match ErrTLS.
func LoadTLS(files TLSFiles) (*tls.Config, error) {
	authorities, err := os.ReadFile(files.CA)
	if err != nil {
		return nil, wrap(ErrTLS, "cannot read the CA file", err)
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(authorities) {
		return nil, failure(ErrTLS, "%s has no PEM certificate", files.CA)
	}
	config := &tls.Config{
		MinVersion: tls.VersionTLS13,
		// Go's own check insists on a host name. VerifyConnection replaces it.
		InsecureSkipVerify: true,
		VerifyConnection: func(state tls.ConnectionState) error {
			return verifyNode(state.PeerCertificates, roots, files.Identity)
		},
	}
	if files.Cert != "" || files.Key != "" {
		pair, err := tls.LoadX509KeyPair(files.Cert, files.Key)
		if err != nil {
			return nil, wrap(ErrTLS, "cannot load the client's certificate and key", err)
		}
		config.Certificates = []tls.Certificate{pair}
	}
	return config, nil
}

func verifyNode(chain []*x509.Certificate, roots *x509.CertPool, identity string) error {
	if len(chain) == 0 {
		return errors.New("the node sent no certificate")
	}
	leaf, intermediates := chain[0], x509.NewCertPool()
	for _, certificate := range chain[1:] {
		intermediates.AddCert(certificate)
	}
	// Verify also requires the purpose serverAuth.
	if _, err := leaf.Verify(x509.VerifyOptions{Roots: roots, Intermediates: intermediates}); err != nil {
		return err
	}
	for _, unit := range leaf.Subject.OrganizationalUnit {
		if unit == "read-only" || unit == "read-write" {
			return errors.New("the peer has the certificate of a client, not of a node")
		}
	}
	if identity == "" || (!strings.Contains(identity, ":") && leaf.VerifyHostname(identity) == nil) {
		return nil
	}
	names := append([]string(nil), leaf.DNSNames...)
	for _, uri := range leaf.URIs {
		if uri.String() == identity {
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

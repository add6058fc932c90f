package client

import (
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"
)

// This file reads PEM by the rules of a node (csrc/tls/pem_text.c). encoding/pem alone skips a damaged or
// indented block without an error, which would silently drop a CA.

const (
	pemBegin     = "-----BEGIN "
	pemEnd       = "-----END "
	pemDashes    = "-----"
	pemSpaces    = " \t\u00a0\u200b\ufeff"
	maxPEMSize   = 4 << 20
	maxPEMBlocks = 1024

	// The kinds of block, as the ends of their labels.
	pemCertificate = "CERTIFICATE"
	pemKey         = "PRIVATE KEY"
)

// A pemSource is a file, or its text.
type pemSource struct{ what, path, data string }

// String names the source in errors, without its text.
func (s pemSource) String() string {
	if s.data != "" {
		return s.what + " data"
	}
	return s.what + " file " + s.path
}

func (s pemSource) isGiven() bool { return s.path != "" || s.data != "" }

func (s pemSource) text() (string, error) {
	if s.data != "" && s.path != "" {
		return "", failure(ErrTLS, "give the %s either as a file or as data", s.what)
	}
	if s.data != "" {
		return s.data, nil
	}
	text, err := readStart(s.path, maxPEMSize+1)
	if err != nil {
		return "", wrap(ErrTLS, "cannot read the "+s.what+" file", err)
	}
	return string(text), nil
}

// readPEM returns the source's blocks of one kind. There is at least one.
func readPEM(source pemSource, kind string) ([]*pem.Block, error) {
	text, err := source.text()
	if err != nil {
		return nil, err
	}
	blocks, err := scanPEM(text, kind)
	if err != nil {
		return nil, failure(ErrTLS, "%s: %v", source, err)
	}
	return blocks, nil
}

func readStart(path string, size int64) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	return io.ReadAll(io.LimitReader(file, size))
}

func splitLines(text string) []string {
	return strings.Split(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(text), "\n")
}

func scanPEM(text, kind string) ([]*pem.Block, error) {
	if len(text) > maxPEMSize {
		return nil, errors.New("it is larger than 4 MiB; check the path")
	}
	lines := splitLines(text)
	if lines[len(lines)-1] == "" {
		lines = lines[:len(lines)-1]
	}
	for i := range lines {
		lines[i] = strings.Trim(lines[i], pemSpaces)
	}
	var blocks []*pem.Block
	var unreadable error
	for i, count := 0, 0; i < len(lines); i++ {
		first, line := i, lines[i]
		if strings.HasPrefix(line, pemEnd) || (i == len(lines)-1 && line != "" && strings.HasPrefix(pemBegin, line)) {
			return nil, incompletePEM(first)
		}
		if what := findUnreadable(line, i == len(lines)-1); what != "" && unreadable == nil {
			unreadable = fmt.Errorf("line %d has %s; convert that part to PEM with openssl, or move it to another file", i+1, what)
		}
		if !strings.HasPrefix(line, pemBegin) {
			continue
		}
		if count++; count > maxPEMBlocks {
			return nil, fmt.Errorf("more than %d PEM blocks; keep only those of this cluster", maxPEMBlocks)
		}
		for i++; i < len(lines) && !strings.HasPrefix(lines[i], pemDashes); {
			i++
		}
		label := line[len(pemBegin):]
		if i == len(lines) || lines[i] != pemEnd+label {
			return nil, incompletePEM(first)
		}
		if !strings.HasSuffix(label, kind+pemDashes) {
			continue
		}
		body := strings.NewReplacer(" ", "", "\t", "").Replace(strings.Join(lines[first+1:i], ""))
		if strings.HasPrefix(label, "ENCRYPTED") || strings.Contains(body, "DEK-Info:") {
			return nil, errors.New("the key is encrypted, which this client cannot read; decrypt it with `openssl pkey`")
		}
		der, err := base64.StdEncoding.DecodeString(body)
		if err != nil || len(der) == 0 {
			return nil, fmt.Errorf("the %s at line %d is damaged; copy or export it again as PEM", strings.ToLower(kind), first+1)
		}
		blocks = append(blocks, &pem.Block{Type: strings.TrimSuffix(label, pemDashes), Bytes: der})
	}
	if len(blocks) == 0 {
		return nil, missingPEM(text, kind)
	}
	return blocks, unreadable
}

// encodedData matches a long run of base64 that begins as DER or PEM does.
var encodedData = regexp.MustCompile(`(^|\\.|[^A-Za-z0-9+/\\])(M[A-I][A-Za-z0-9+/]{12}|LS0tLS1CRUdJTi)[A-Za-z0-9+/]{46}`)

// findUnreadable says what a line outside a block holds, if that may be a credential in another format.
func findUnreadable(line string, isLast bool) string {
	isComment := strings.HasPrefix(line, "#") || strings.HasPrefix(line, "//") || strings.HasPrefix(line, ";")
	switch {
	case strings.IndexFunc(line, func(r rune) bool { return r < '\t' }) >= 0 && !(isLast && line == "\x00"):
		return "binary data, such as DER or UTF-16"
	case strings.HasPrefix(line, pemBegin+"PKCS"), strings.HasPrefix(line, pemBegin+"CMS"):
		return "a PKCS#7 or PKCS#12 bundle"
	case !isComment && encodedData.MatchString(line):
		return "base64 outside a PEM block"
	}
	return ""
}

func incompletePEM(index int) error {
	return fmt.Errorf("the PEM block at line %d is incomplete; copy the whole file again, with its line breaks", index+1)
}

// missingPEM says what a text without a block of that kind holds instead.
func missingPEM(text, kind string) error {
	name := strings.ToLower(kind)
	switch {
	case strings.HasPrefix(text, "\xff\xfe"), strings.HasPrefix(text, "\xfe\xff"), strings.Contains(text, "-\x00-\x00"):
		return errors.New("the text is UTF-16; save it as UTF-8")
	case len(text) > 2 && text[0] == 0x30 && (text[1] >= 0x80 || text[2] < ' '):
		return errors.New("it is binary (DER or PKCS#12), not PEM; convert it with openssl")
	case strings.Contains(text, pemBegin+"PKCS7"):
		return errors.New("it is a PKCS#7 bundle; convert it with `openssl pkcs7 -print_certs`")
	case strings.Contains(text, "CERTIFICATE REQUEST"+pemDashes):
		return errors.New("it is a certificate request (CSR); give the certificate that the CA issued for it")
	case strings.Contains(text, "PUBLIC KEY"+pemDashes):
		return errors.New("it is a public key; give the certificate or the private key")
	case strings.Contains(text, "LS0tLS1CRUdJTi"):
		return errors.New("it is PEM that was encoded again in base64; decode it with `base64 -d`")
	case strings.Contains(text, pemDashes+`\`):
		return errors.New(`its line breaks are written as \n, as in JSON; save it with real line breaks and without quotes`)
	case strings.Contains(text, pemBegin) && !strings.Contains(text, kind+pemDashes):
		return fmt.Errorf("found other PEM blocks but no %s; check whether the files are swapped", name)
	}
	return fmt.Errorf("no %s found; it must be PEM, with a line that starts with \"-----BEGIN\"", name)
}

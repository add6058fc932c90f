// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"errors"
	"strings"
)

// Nodes up to release 0.5 list no capabilities, and give their errors no cause. All guesses about them are in this file.

// fieldsAfter04 has the fields that release 0.4 refuses, and without which the verb still works.
var fieldsAfter04 = map[string][]string{
	"announce":       {"age_ms", "report_age_ms"},
	"services_watch": {"lost", "remembered"},
}

// predatesCapabilities takes the error of the verb `capabilities`.
func predatesCapabilities(err error) bool { return errors.Is(err, ErrUnknownVerb) }

// mayBeUnknownField relies on later nodes giving every bad request a cause.
func mayBeUnknownField(err error) bool {
	var refusal *Error
	return errors.As(err, &refusal) && refusal.Code == ErrBadRequest.Code && refusal.Cause == ""
}

// sendAllowing04 calls send. If release 0.4 may have refused some of the fields, it deletes those and calls send again.
func sendAllowing04(verb string, fields request, send func() error) error {
	if err := send(); !mayBeUnknownField(err) {
		return err
	}
	for _, name := range fieldsAfter04[verb] {
		delete(fields, name)
	}
	return send()
}

// explainRefusedWatch recognises a node without `mark_synced` by a harmless verb that came in the same release, 0.4.
func (c *Client) explainRefusedWatch(ctx context.Context, fields request, err error) error {
	if fields["mark_synced"] == nil || !mayBeUnknownField(err) {
		return err
	}
	if errors.Is(c.do(ctx, classPlain, "announce_renew", nil, nil), ErrUnknownVerb) {
		return failure(ErrUnknownVerb, "the node is too old to follow values or resume watches; upgrade it")
	}
	return err
}

// explainRefusal says what it means if the node does not know a verb for shared values or services.
func explainRefusal(verb string, err error) error {
	if strings.HasPrefix(verb, "shared_") && errors.Is(err, ErrUnknownVerb) {
		return failure(ErrUnknownVerb, "the node is too old for shared values (it does not know the verb %q); upgrade it", verb)
	}
	if (verb == "announce" || verb == "services_watch") && errors.Is(err, ErrUnknownVerb) {
		return failure(ErrUnknownVerb, "the node is too old for services (it does not know the verb %q); upgrade it", verb)
	}
	if verb == "emit" && errors.Is(err, ErrUnknownVerb) {
		return failure(ErrUnknownVerb, "the node is too old for Emit (it does not know the verb %q); upgrade it, or use SendEvent", verb)
	}
	return err
}

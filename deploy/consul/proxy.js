// SPDX-License-Identifier: Apache-2.0
// The parts of nginx.conf that its own language cannot express.

// A write that the active side refuses must not reach the standby side, where it would take effect at the switch.
async function write(request) {
    const reply = await request.subrequest("/active", {method: request.method});
    // Consul refuses a cas or a lock with the status 200.
    if (reply.status === 200 && reply.responseText.trim() !== "false") {
        await request.subrequest("/standby", {method: request.method});
    }
    Object.keys(reply.headersOut).forEach(name => {
        request.headersOut[name] = reply.headersOut[name];
    });
    request.return(reply.status, reply.headersOut.Location || reply.responseBuffer);
}

// A token can be the value of a parameter, or a part of an ACL path.
function uriWithoutSecrets(request) {
    return request.variables.request_uri
        .replace(/\?.*/, query => query.replace(/=[^&]*/g, ""))
        .replace(/^(\/v1\/acl\/\w+).*/, "$1");
}

export default {write, uriWithoutSecrets};

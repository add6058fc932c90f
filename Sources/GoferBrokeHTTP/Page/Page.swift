// SPDX-License-Identifier: Apache-2.0
// The web page's embedded files. They hold no cluster data: the page's scripts read it from /v1.

internal import NIOHTTP1

enum Page {
    /// Allows only this server's own files and requests. With `trusted-types 'none'`, a script cannot turn a string into markup.
    private static let policy =
        "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src 'self'; base-uri 'none'; "
        + "form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'"

    /// The route of each file, by path.
    static var routes: [String: Route] {
        [
            "/": self.file(EmbeddedFiles.index_html, "text/html"),
            "/icon.svg": self.file(EmbeddedFiles.icon_svg, "image/svg+xml"),
            "/page.css": self.file(EmbeddedFiles.page_css, "text/css"),
            "/api.js": self.file(EmbeddedFiles.api_js, "text/javascript"),
            "/charts.js": self.file(EmbeddedFiles.charts_js, "text/javascript"),
            "/cluster.js": self.file(EmbeddedFiles.cluster_js, "text/javascript"),
            "/dom.js": self.file(EmbeddedFiles.dom_js, "text/javascript"),
            "/graph.js": self.file(EmbeddedFiles.graph_js, "text/javascript"),
            "/health.js": self.file(EmbeddedFiles.health_js, "text/javascript"),
            "/page.js": self.file(EmbeddedFiles.page_js, "text/javascript"),
            "/values.js": self.file(EmbeddedFiles.values_js, "text/javascript"),
            "/views.js": self.file(EmbeddedFiles.views_js, "text/javascript"),
        ]
    }

    private static func file(_ body: [UInt8], _ type: String) -> Route {
        var response = HTTPResponse(contentType: "\(type); charset=utf-8", body: body)
        response.headers.add(name: "Content-Security-Policy", value: self.policy)
        return Route(.file, .immediate { [response] _ in response })
    }
}

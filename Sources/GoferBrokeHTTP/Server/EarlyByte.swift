// SPDX-License-Identifier: Apache-2.0
// Sends the first byte of a response before the response is known.

internal import NIOCore

/// A client that has gone looks like one that has closed only its sending side, until a byte makes its system reset the connection.
/// Every response begins with `H`, so that byte can go first. Unlike a 1xx response, this also works with HTTP/1.0.
final class EarlyByte: ChannelOutboundHandler {
    typealias OutboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    /// Asks for the byte. Trigger it only while the next write is the head of a response.
    struct Send: Sendable {}

    private var isSent = false

    func triggerUserOutboundEvent(context: ChannelHandlerContext, event: Any, promise: EventLoopPromise<Void>?) {
        guard event is Send else { return context.triggerUserOutboundEvent(event, promise: promise) }
        let bytes = ByteBuffer(string: self.isSent ? "" : "H")
        self.isSent = true
        context.writeAndFlush(Self.wrapOutboundOut(bytes), promise: promise)
    }

    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        var bytes = Self.unwrapOutboundIn(data)
        if self.isSent, bytes.readInteger(as: UInt8.self) != nil { self.isSent = false }
        context.write(Self.wrapOutboundOut(bytes), promise: promise)
    }
}

// SPDX-License-Identifier: Apache-2.0
// How gofer get and gofer shared get print a value.

internal import ArgumentParser
internal import GoferBroke

struct ValueOutputOptions: ParsableArguments {
    @Flag(name: .long, help: "Print the value's bytes in hexadecimal, in their wire format.") var hex = false
    @Flag(name: .long, help: "Print exactly the value, without a line break or escapes. A number is printed as text.") var raw = false

    func check(isJSON: Bool) throws(CommandFailure) {
        if self.raw, self.hex || isJSON { throw .usage("--raw cannot be combined with --hex or --json; give only one of them") }
    }

    func write(_ answer: some ValueAnswer) throws(CommandFailure) {
        guard !self.raw else { return try Console.write(DeltaText.bytes(answer.value)) }
        try Console.write(try DeltaText.bare(answer, isHex: self.hex, for: .current()))
    }
}

// SPDX-License-Identifier: Apache-2.0
// When a watch takes its output to be unread.

import GoferBroke
import SystemPackage
import Testing

struct DescriptorWaitTests {
    @Test func aPipeIsUnreadOnceItsReaderHasClosed() throws {
        let pipe = try FileDescriptor.pipe()
        try pipe.writeEnd.closeAfter {
            #expect(!DescriptorWait.isUnread(pipe.writeEnd.rawValue, within: .zero))
            try pipe.readEnd.close()
            #expect(DescriptorWait.isUnread(pipe.writeEnd.rawValue, within: patience))
        }
    }

    @Test func aDeviceThatCannotBePolledIsNotUnread() throws {
        #if os(Linux)
            // With O_PATH, poll answers as it does for any device on macOS.
            let options = FileDescriptor.OpenOptions(rawValue: 0o10000000)
        #else
            let options = FileDescriptor.OpenOptions()
        #endif
        let device = try FileDescriptor.open("/dev/null", .writeOnly, options: options)
        try device.closeAfter {
            #expect(!DescriptorWait.isUnread(device.rawValue, within: .zero))
        }
    }
}

// Tests the loads of borrowed bytes at and beyond their bounds.

import ApusProtocol
import Testing

@Suite struct `The loads of borrowed bytes` {
    @Test func `give little-endian numbers up to their last byte`() {
        [1, 2, 3, 4, 5, 6, 7, 8, 0xFF].withBytes { bytes in
            #expect(bytes[8] == 0xFF)
            #expect(bytes.word16(at: 7) == 0xFF08)
            #expect(bytes.word32(at: 5) == 0xFF08_0706)
            #expect(bytes.word64(at: 1) == 0xFF08_0706_0504_0302)
            #expect(bytes.number(at: 7, as: Int16.self) == -248)
        }
    }

    @Test(arguments: [-1, 3])
    func `trap at an index outside`(index: Int) async {
        await #expect(processExitsWith: .failure) { [index = index as Int] in _ = [1, 2, 3].withBytes { $0[index] } }
    }

    @Test(arguments: [-1, 2, Int.max])
    func `trap at a number that is not completely inside`(offset: Int) async {
        await #expect(processExitsWith: .failure) { [offset = offset as Int] in
            _ = [1, 2, 3].withBytes { $0.word16(at: offset) }
        }
    }
}

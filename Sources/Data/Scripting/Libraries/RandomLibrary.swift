// `math.random` and `math.randomseed`. A seed gives the same numbers as in Redis.
//
// Source: POSIX, `lrand48`.

final class RandomLibrary {
    private var state = UInt64.random(in: 0..<1 << 48)

    static func push(on machine: LuaMachine) {
        let library = RandomLibrary()
        machine.pushLibrary(["random": library.random, "randomseed": library.seed])
    }

    private func random(_: LuaMachine, _ stack: LuaStack) throws(LuaError) -> Int {
        state = (state &* 0x5_DEEC_E66D &+ 11) & (1 << 48 - 1)
        let fraction = Double(Int32(state >> 17) % .max) / Double(Int32.max)
        switch stack.count {
        case 0: stack.push(fraction)
        case 1, 2:
            let least = stack.count == 2 ? try stack.integerArgument(1) : 1
            let most = try stack.integerArgument(stack.count)
            guard least <= most else { throw .argument(stack.count, "interval is empty") }
            stack.push(least + Int(fraction * Double(most - least + 1)))
        default: throw .text("wrong number of arguments")
        }
        return 1
    }

    private func seed(_: LuaMachine, _ stack: LuaStack) throws(LuaError) -> Int {
        state = UInt64(UInt32(truncatingIfNeeded: try stack.numberArgument(1).truncated)) << 16 | 0x330E
        return 0
    }
}

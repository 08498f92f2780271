// Bit streams. The position of a bit is eight times the address of its byte, plus its index there.

export function highestBit(value: i32): i32 {
  return 31 - clz(value)
}

export function firstBitOf(address: usize): i32 {
  return i32(address) << 3
}

/** The position of the mark from which a stream is read backwards. Without a mark, it is just before the stream: an overrun. */
export function endMarkOf(start: usize, end: usize): i32 {
  const last = i32(load<u8>(end - 1))
  return end <= start || last === 0 ? firstBitOf(start) - 1 : firstBitOf(end - 1) + highestBit(last)
}

/** At least 57 bits from this position on. */
export function wordAt(bit: i32): u64 {
  return load<u64>(bit >> 3) >> u64(bit & 7)
}

export function lowBits(word: u64, count: i32): i32 {
  return i32(word) & ((1 << count) - 1)
}

export function bitsAt(bit: i32, count: i32): i32 {
  return lowBits(wordAt(bit), count)
}

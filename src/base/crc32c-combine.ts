// A CRC is the remainder of a polynomial, so appending n bytes multiplies the CRC before them by x^(8n).
import { POLYNOMIAL } from './crc32c.ts'

/** The bits are reversed, so the highest one is x^0. */
const X_POWER_8 = 0x80000000 >>> 8

/** The CRC-32C of two byte strings in a row, from the CRC of each. */
export function combineCrc32c(first: number, second: number, secondBytes: number): number {
  let shifted = first
  for (let left = secondBytes, power = X_POWER_8; left > 0; left >>>= 1) {
    if (left & 1) shifted = multiply(shifted, power)
    power = multiply(power, power)
  }
  return (shifted ^ second) >>> 0
}

function multiply(a: number, b: number): number {
  let product = 0
  for (let bits = a | 0, term = b | 0; bits !== 0; bits <<= 1) {
    if (bits < 0) product ^= term
    term = (term >>> 1) ^ (POLYNOMIAL & -(term & 1))
  }
  return product
}

import fc from 'fast-check'

const FIRST_SURROGATE = 0xd800
const SURROGATE_COUNT = 0x800
const CODE_POINT_MAX = 0x10ffff

/** The same characters as fast-check's `unit: 'binary'`, which builds a table of all of them and keeps its 85 MB. */
export const anyCharacter: fc.Arbitrary<string> = fc.nat(CODE_POINT_MAX - SURROGATE_COUNT).map(
  (index) => String.fromCodePoint(index < FIRST_SURROGATE ? index : index + SURROGATE_COUNT),
  // With the inverse, fast-check also tries strings such as `__proto__`.
  (text) => {
    if (typeof text !== 'string' || !/^\P{Surrogate}$/u.test(text)) throw new Error('not one character')
    const codePoint = text.codePointAt(0)!
    return codePoint < FIRST_SURROGATE ? codePoint : codePoint - SURROGATE_COUNT
  },
)

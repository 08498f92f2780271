// `toEqual` compares byte arrays key by key, which takes many seconds for each megabyte. Node's stricter comparison is native, so it
// goes first, and Vitest decides only about the arrays that Node finds different.
import { isDeepStrictEqual } from 'node:util'
import { expect } from 'vitest'

expect.addEqualityTesters([(a, b) => (a instanceof Uint8Array && isDeepStrictEqual(a, b) ? true : undefined)])

import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import {
  formatToken,
  parseToken,
  type TokenPosition,
  topicIdentity,
} from '../../../src/client/common/token.ts'
import { TokenPositions } from '../../../src/client/reads/token-positions.ts'
import { CONSISTENCY_TOKEN_EPOCHS_MAX, CONSISTENCY_TOKEN_MAX_CHARACTERS } from '../../../src/model/limits.ts'

const CLUSTER = 'C'.repeat(22)
const ORDERS = topicIdentity(CLUSTER, { name: 'orders', topicId: 'A-_'.padEnd(22, 'a') })
const BILLS = topicIdentity(CLUSTER, { name: 'bills', topicId: 'B'.repeat(22) })
const mark = (partition: number, leaderEpoch: number, offset: number): TokenPosition => ({
  topic: ORDERS,
  partition,
  leaderEpoch,
  offset,
})
const TOKEN = formatToken([mark(3, 7, 1_000_000)])

describe('the text of a token', () => {
  it('stays as it is, because records and cookies store it', () => {
    expect(TOKEN).toMatchInlineSnapshot(`"v1.A-_aaaaaaaaaaaaaaaaaaa02ofzbeokl3.0-3-8-lfls.089yxgv"`)
  })

  it('any marks -> come back, and the text needs no escaping', () => {
    const anyMark = fc.record({
      topic: fc.constantFrom(ORDERS, BILLS),
      partition: fc.nat(),
      leaderEpoch: fc.integer({ min: -1 }),
      offset: fc.maxSafeNat(),
    })
    fc.assert(
      fc.property(fc.array(anyMark), (marks) => {
        const token = formatToken(marks)
        expect(encodeURIComponent(token)).toBe(token)
        expect(parseToken(` "${token}"\r\n`)).toEqual(
          marks.map((one) => ({ ...one, topic: { ...one.topic, name: null } })),
        )
      }),
    )
  })

  it('cut or altered at any place -> INVALID_TOKEN', () => {
    for (let i = 0; i < TOKEN.length; i++) {
      const altered = TOKEN.slice(0, i) + (TOKEN[i] === '0' ? '1' : '0') + TOKEN.slice(i + 1)
      for (const text of [TOKEN.slice(0, i), TOKEN.slice(i + 1), altered])
        expect(() => parseToken(text)).toThrow(expect.objectContaining({ code: 'INVALID_TOKEN' }))
    }
  })

  it.each([
    ['is no token', 'eyJhbGciOiJub25lIn0.e30.'],
    ['token of version 2', TOKEN.replace('v1', 'v2')],
    ['3800 at most', TOKEN.padEnd(1_000_000, 'a')],
    ['cut or altered', formatToken([mark(0, 0, 2 ** 53)])],
    ['cut or altered', formatToken([mark(2 ** 31, 0, 1)])],
  ])('%s', (message, text) => {
    expect(() => parseToken(text)).toThrow(message)
  })
})

describe('marks', () => {
  it('keep the highest offset of each of the newest epochs', () => {
    const marks = new TokenPositions()
    for (const one of [mark(0, 2, 5), mark(0, 1, 9), mark(0, 2, 7), mark(0, 2, 6)]) marks.add(one)
    expect(marks.forPartition(ORDERS.topicId, 0)).toEqual([mark(0, 1, 9), mark(0, 2, 7)])
    for (let epoch = 3; epoch < 20; epoch++) marks.add(mark(0, epoch, 10))
    expect(marks.forPartition(ORDERS.topicId, 0)[0]).toEqual(mark(0, 20 - CONSISTENCY_TOKEN_EPOCHS_MAX, 10))
  })

  it('a read replaces the marks that it checked, but not a write that ended meanwhile', () => {
    const marks = new TokenPositions().addToken(formatToken([mark(0, 1, 3), mark(0, 2, 5)]))
    const checked = marks.forPartition(ORDERS.topicId, 0)
    marks.add(mark(0, 2, 9))
    marks.replaceVerifiedPositions(checked, mark(0, 2, 6))
    expect(marks.forPartition(ORDERS.topicId, 0)).toEqual([mark(0, 2, 9)])
  })

  it('too many partitions -> the error names the oldest, and dropOldest leaves out no more than it must', () => {
    const marks = new TokenPositions()
    for (let partition = 0; partition < 10_000; partition++) marks.add(mark(partition, 0, 1_000_000))
    marks.add(mark(0, 0, 1))
    expect(() => marks.token()).toThrow(/10000 partitions .* do not fit: orders\/1, orders\/2, .* more/)
    const token = marks.token(true)
    expect(CONSISTENCY_TOKEN_MAX_CHARACTERS - token.length).toBeLessThan(13)
    expect(
      parseToken(token)
        .slice(-2)
        .map(({ partition }) => partition),
    ).toEqual([9_999, 0])
  })
})

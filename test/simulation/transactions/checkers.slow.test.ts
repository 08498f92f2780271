import { describe, expect, it } from 'vitest'
import { verdictOf } from '../invariants/fixtures.ts'
import { PartitionModel } from '../modelled/partition-model.ts'
import { BALANCES, DEAD_LETTERS, ORDERS } from './transaction-plan.ts'
import { type Attempt, checkAtomicity, checkResults } from './transaction-promises.ts'

/** One word for each offset: `a` is a record with that key and id, `a!` a tombstone, `1:a` a record of producer 1, `1:commit` its marker. */
function modelOf(log: string, topic = BALANCES): PartitionModel {
  const model = new PartitionModel({ topic, partition: 0, isCompacted: topic === BALANCES })
  for (const [, producer, id, tombstone] of log.matchAll(/(?:(\d):)?(\w+)(!)?/g)) {
    const producerId = Number(producer)
    if (id === 'commit' || id === 'abort') model.addMarker(producerId, id === 'commit')
    else
      model.addRecord(
        { id: id!, key: id!, isTombstone: tombstone !== undefined },
        producer === undefined ? null : { producerId, producerEpoch: 0 },
      )
  }
  return model
}

describe('the checkers of transactions', () => {
  it.each([
    ['1:a 2:b 1:abort 2:commit', [1], 'clean'],
    ['1:a 2:b 1:abort 2:commit', [0, 1], 'ABORTED-READ'],
    ['1:a', [0], 'ABORTED-READ'],
    ['1:a 1:commit', [0, 1], 'ABORTED-READ'],
    ['1:a 1:b 1:commit', [0], 'ATOMICITY'],
    ['1:a a', [1], 'ATOMICITY'],
    ['a 1:a 1:commit', [1], 'clean'],
    ['a 1:a 1:abort', [], 'ATOMICITY'],
    ['1:a a 1:commit', [0], 'ATOMICITY'],
  ])('a read of "%s" returns %j -> %s', (log, offsets, verdict) => {
    const model = modelOf(log)
    expect(verdictOf(() => model.checkRead('reader', { from: 0, to: model.endOffset, offsets }))).toBe(
      verdict,
    )
  })

  it.each([
    [1, 2, 'clean'],
    [2, 2, 'STABLE-OFFSET'],
    [3, 3, 'clean'],
  ])('a marker at 2, last stable offset %i, high watermark %i -> %s', (stable, highWatermark, verdict) => {
    const model = modelOf('a 1:b 1:commit', ORDERS)
    expect(verdictOf(() => model.checkLastStableOffset('node', stable, highWatermark))).toBe(verdict)
  })

  it.each([
    ['a 1:a 1:abort', [0], 'clean'],
    ['a 1:a 1:abort', [1], 'TX-18'],
    ['a a!', [], 'clean'],
    ['a a!', [0, 1], 'clean'],
    ['a a!', [0], 'TX-20'],
  ])('compaction of "%s" leaves %j -> %s', (log, offsets, verdict) => {
    expect(verdictOf(() => modelOf(log).checkStored('node', new Set(offsets)))).toBe(verdict)
  })

  it.each([
    ['1:a 1:b 1:commit', 'committed', 'clean'],
    ['1:a 1:b 1:commit', 'unknown', 'clean'],
    ['1:a 1:abort', 'unknown', 'clean'],
    ['1:a 1:b 1:commit', 'aborted', 'ATOMICITY'],
    ['1:a 1:b 1:commit', 'running', 'ATOMICITY'],
    ['1:a 1:b 1:abort', 'committed', 'ATOMICITY'],
    ['1:a 1:abort 1:b 1:commit', 'unknown', 'ATOMICITY'],
    ['1:a 1:a 1:b 1:commit', 'committed', 'ATOMICITY'],
  ] as const)('"%s", for its producer %s -> %s', (log, state, verdict) => {
    expect(verdictOf(() => checkAtomicity([modelOf(log)], [{ ids: ['a', 'b'], state }], () => {}))).toBe(
      verdict,
    )
  })

  const attempts: readonly Attempt[] = [
    { inputId: 'in', outputIds: ['a'], state: 'threw' },
    { inputId: 'in', outputIds: ['b', 'c'], state: 'returned' },
    { inputId: 'in', outputIds: ['d'], state: 'returned' },
  ]

  it.each([
    ['1:b 1:c 1:abort 2:d 2:commit', '', 'clean'],
    ['', 'in', 'clean'],
    ['a', '', 'EXACTLY-ONCE'],
    ['b', '', 'EXACTLY-ONCE'],
    ['b c d', '', 'EXACTLY-ONCE'],
    ['d', 'in', 'EXACTLY-ONCE'],
    ['', 'in in', 'EXACTLY-ONCE'],
    ['', 'other', 'EXACTLY-ONCE'],
  ])('outputs "%s" and dead letters "%s" -> %s', (outputs, deadLetters, verdict) => {
    const models = [modelOf('in', ORDERS), modelOf(outputs), modelOf(deadLetters, DEAD_LETTERS)]
    expect(verdictOf(() => checkResults(models, attempts))).toBe(verdict)
  })

  it('inputs without a result -> the committed ones are missing', () => {
    expect(checkResults([modelOf('in other 1:gone 1:abort', ORDERS), modelOf('d')], attempts)).toEqual([
      'other',
    ])
  })
})

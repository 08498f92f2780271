import { describe, expect, it } from 'vitest'
import { InvariantViolation } from '../invariants/violation.ts'
import { PartitionModel } from '../modelled/partition-model.ts'
import { AppendLedger, type Condition, type Item, type ItemReceipt } from './append-ledger.ts'
import { KeyLog, type Lookup } from './key-log.ts'

/**
 * Adds to a log. `a` is a record of that key with the value `v<offset>`, `-a` a tombstone, and `a?` a record of the transaction that
 * `commit` or `abort` ends. `delete` and `compact` apply to all records before them, and take no offset.
 */
function write(
  script: string,
  log = new KeyLog(new PartitionModel({ topic: 't', partition: 0, isCompacted: true })),
): KeyLog {
  const { model } = log
  for (const word of script.split(' ').filter(Boolean)) {
    const offset = model.endOffset
    if (word === 'delete') model.logStartOffset = offset
    else if (word === 'compact') log.compactedBelow = offset
    else if (word === 'commit' || word === 'abort') model.addMarker(1, word === 'commit')
    else {
      const [key, isTombstone] = [word.replace(/[-?]/g, ''), word.startsWith('-')]
      log.add({ key, offset, leaderEpoch: 0, value: isTombstone ? null : `v${offset}` })
      model.addRecord(
        { id: '', key, isTombstone },
        word.endsWith('?') ? { producerId: 1, producerEpoch: 0 } : null,
      )
    }
  }
  return log
}

function violated(check: () => void): string | null {
  try {
    check()
    return null
  } catch (error) {
    if (error instanceof InvariantViolation) return error.invariant
    throw error
  }
}

const ABSENT: Condition = { kind: 'absent' }
const ITEM: Item = { name: 'w1', key: 'a', id: 'id', values: ['x'], condition: { kind: 'none' } }
const version = (offset: number, leaderEpoch = 0): Condition => ({
  kind: 'version',
  version: { offset, leaderEpoch },
})

function setUp(script = '') {
  const [log, ledger] = [write(script), new AppendLedger(() => {})]
  const store = (item: Item): void => {
    ledger.add(item)
    ledger.checkBatch(log, item.name, [
      { key: item.key, value: 'x', offset: log.model.endOffset, leaderEpoch: 0 },
    ])
    write(item.key, log)
  }
  return { log, ledger, store }
}

describe('CONDITION', () => {
  it.each<[string, Condition, boolean]>([
    ['a b', version(0), true],
    ['a a', version(0), false],
    ['a -a', version(0), false],
    ['a', version(0, 1), false],
    ['b', version(0), false],
    ['a a? abort', version(0), true],
    ['a a? abort', version(1), false],
    ['a a? commit', version(0), false],
    ['a a? commit', version(1), true],
    ['a a?', version(0), false],
    ['a a?', version(1), false],
    ['a? a', version(1), true],
    ['b', ABSENT, true],
    ['a', ABSENT, false],
    ['a -a', ABSENT, true],
    ['a -a?', ABSENT, false],
    ['a -a? abort', ABSENT, false],
    ['a delete', ABSENT, true],
    ['a a compact', ABSENT, false],
    ['a a', { kind: 'value', value: 'v1' }, true],
    ['a a', { kind: 'value', value: 'v0' }, false],
    ['b? commit', { kind: 'end-offset', endOffset: 2 }, true],
    ['b? commit', { kind: 'end-offset', endOffset: 1 }, false],
  ])('after "%s", an item with %j -> allowed: %s', (script, condition, isAllowed) => {
    expect(violated(() => setUp(script).store({ ...ITEM, condition }))).toBe(isAllowed ? null : 'CONDITION')
  })

  it.each<[Condition, number | null, string | null]>([
    [version(0), 1, null],
    [ABSENT, 0, null],
    [version(1), 1, 'CONDITION'],
    [ABSENT, null, 'CONDITION'],
    [version(1), 0, 'SAME-AS-SCAN'],
    [version(1), null, 'SAME-AS-SCAN'],
  ])('%j conflicts with offset %s -> violates %s', (condition, offset, expected) => {
    const { log, ledger } = setUp('a a')
    const current = offset === null ? null : { offset, leaderEpoch: 0 }
    expect(violated(() => ledger.checkConflict(log, { ...ITEM, condition }, current))).toBe(expected)
  })
})

it.each<[string, Partial<Item>, boolean]>([
  ['', {}, false],
  ['', { name: 'w2' }, false],
  ['', { id: 'other' }, true],
  ['', { key: 'b' }, true],
  ['a', {}, false],
  ['compact a', {}, false],
  ['a? abort compact', {}, false],
  ['a compact', {}, true],
  ['delete', {}, true],
])('ID-ONCE: an item, "%s", and the item with %j -> allowed: %s', (script, changes, isAllowed) => {
  const { log, store } = setUp()
  store(ITEM)
  write(script, log)
  expect(violated(() => store({ ...ITEM, ...changes }))).toBe(isAllowed ? null : 'ID-ONCE')
})

it.each([
  [['store', 'refuse'], false],
  [['refuse', 'store'], false],
  [['store', 'delete', 'refuse'], false],
  [['refuse', 'storeSameId'], true],
] as const)('DEFINITE: %j -> allowed: %s', (names, isAllowed) => {
  const { log, ledger, store } = setUp()
  const steps = {
    store: () => store(ITEM),
    storeSameId: () => store({ ...ITEM, name: 'w2' }),
    delete: () => write('delete', log),
    refuse: () => ledger.addDefiniteError(ITEM, 'DISK_FULL'),
  }
  expect(violated(() => names.map((name) => steps[name]()))).toBe(isAllowed ? null : 'DEFINITE')
})

describe('RECEIPT', () => {
  it.each<[string, Item, Partial<ItemReceipt>, boolean]>([
    ['the item', ITEM, {}, true],
    ['the item with another epoch', ITEM, { leaderEpoch: 1 }, false],
    ['the item with another end', ITEM, { offset: 2 }, false],
    ['another record', ITEM, { firstOffset: 0, offset: 0 }, false],
    ['the original as a duplicate', { ...ITEM, name: 'w2' }, { duplicate: true }, true],
    ['the item as a duplicate', ITEM, { duplicate: true }, false],
    ['the original as new', { ...ITEM, name: 'w2' }, {}, false],
    ['another id as a duplicate', { ...ITEM, id: 'other' }, { duplicate: true }, false],
  ])('a receipt names %s -> checked', (_, item, changes, isAllowed) => {
    const { log, ledger, store } = setUp('a')
    store(ITEM)
    const receipt = { firstOffset: 1, offset: 1, leaderEpoch: 0, duplicate: false, ...changes }
    expect(violated(() => ledger.checkReceipt(log, item, receipt))).toBe(isAllowed ? null : 'RECEIPT')
  })

  it('half of an item is stored -> violated', () => {
    expect(violated(() => setUp().store({ ...ITEM, values: ['x', 'y'] }))).toBe('RECEIPT')
  })
})

describe('SAME-AS-SCAN', () => {
  it.each<[string, Lookup['found'], Partial<Lookup>, boolean]>([
    ['a a', { offset: 1, value: 'v1' }, {}, true],
    ['a a', { offset: 1, value: 'v0' }, {}, false],
    ['a a', { offset: 0 }, {}, false],
    ['a a', { offset: 0 }, { seenBelow: 1 }, true],
    ['a a', { offset: 1 }, { seenBelow: 1 }, true],
    ['a b', { offset: 1 }, {}, false],
    ['a', null, {}, false],
    ['a', null, { seenBelow: 0 }, true],
    ['a -a a', null, { seenBelow: 1 }, true],
    ['a -a', { offset: 1 }, {}, false],
    ['a a?', { offset: 0 }, {}, false],
    ['a a?', { offset: 1 }, {}, false],
    ['a a? abort', { offset: 0 }, {}, true],
    ['a a? abort', { offset: 1 }, {}, false],
    ['a -a? abort', null, {}, false],
    ['a delete', null, {}, true],
    ['a delete', { offset: 0 }, { deletedBelow: 1 }, false],
    ['a a compact', null, { seenBelow: 1 }, false],
    ['a a compact', null, { seenBelow: 1, isScan: true }, true],
    ['a a compact', null, { isScan: true }, false],
    ['a -a compact', { offset: 0 }, { isScan: true }, false],
  ])('after "%s", a lookup finds %j with %j -> allowed: %s', (script, found, bounds, isAllowed) => {
    const log = write(script)
    const lookup = { key: 'a', found, seenBelow: log.model.endOffset, ...bounds }
    expect(violated(() => log.checkLookup('get', lookup))).toBe(isAllowed ? null : 'SAME-AS-SCAN')
  })

  it.each<[string, number[], boolean]>([
    ['a b a', [0, 2], true],
    ['a b a', [0, 1, 2], false],
    ['a b a', [2], false],
    ['a b a', [0], false],
    ['a b a', [2, 0], false],
    ['a b a', [0, 0, 2], false],
    ['a b a compact', [2], true],
    ['a b a compact', [], false],
    ['a delete a', [1], true],
    ['-a', [], false],
    ['-a', [0], false],
    ['-a compact', [], true],
    ['a? abort', [], true],
    ['a? abort', [0], false],
    ['a?', [], false],
    ['a?', [0], false],
  ])('after "%s", a filtered read returns values at %j -> allowed: %s', (script, offsets, isAllowed) => {
    const log = write(script)
    const records = offsets.map((offset) => ({ offset, value: `v${offset}` }))
    const read = { keys: ['a'], from: 0, to: log.model.endOffset, records }
    expect(violated(() => log.checkFilteredRead('read', read))).toBe(isAllowed ? null : 'SAME-AS-SCAN')
  })
})

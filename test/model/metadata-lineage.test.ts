import { describe, expect, it } from 'vitest'
import { createNodeCpu } from '../../src/io/platform/node/node-cpu.ts'
import {
  EMPTY_LINEAGE,
  extendLineage,
  findConflictWithLeader,
  isBehindPeer,
  LINEAGE_TERMS_MAX,
  type Lineage,
  type LogSummary,
  lacksPosition,
  lastPositionOf,
} from '../../src/model/metadata-lineage.ts'

const cpu = createNodeCpu(null)

/** Each word is an entry: its term, and its data unless it is empty. */
function lineageOf(log: string, start = EMPTY_LINEAGE): Lineage {
  const entries = [...log.matchAll(/(\d+)([a-z]*)/g)].map(([, term, data], i) => ({
    index: start.base.index + i + 1,
    term: Number(term),
    data: data === '' ? null : cpu.encodeUtf8(data!),
  }))
  return extendLineage(start, entries, cpu)
}

/** The entries before a bar are committed. */
function summaryOf(log: string): LogSummary {
  return { term: 3, lineage: lineageOf(log), committed: lastPositionOf(lineageOf(log.split('|')[0]!)) }
}

describe('metadata lineage', () => {
  it.each([
    ['', '1 1a 3', null],
    ['1 1a', '1 1a 1b 3', null],
    ['1 1a | 1b 2 2c', '1 1a 3 3d', null],
    ['1 1a 1b', '1 1a 3 3c', 3],
    ['1 1a 2 2b', '1 1a 3 3b', 4],
    ['1 1a 2 2b', '1 1a 2 2c 2d 3', 4],
    ['1 1a 2 2b', '1 1a 1c 2 2b 3', 4],
    ['1 1a | 2 2b', '1 1a 2 2c 3', 4],
    ['1 1a | 3 3b', '1 1a 3', 4],
  ])('log "%s" under a leader of term 3 with "%s" -> conflict at %s', (own, leader, index) => {
    expect(findConflictWithLeader(summaryOf(own), summaryOf(leader))?.index ?? null).toBe(index)
  })

  it.each([
    [2, 1, '1 1a', true],
    [3, 3, '1 1a', true],
    [9, 1, '1 1a', true],
    [4, 2, '1 1a', false],
    [3, 1, '1 1a 1z', false],
  ])('a candidate at %i/%i, and a voter with "%s" -> behind its peer: %s', (index, term, own, expected) => {
    expect(isBehindPeer({ index, term }, summaryOf('1 1a 2 2b | 2c'), summaryOf(own).committed)).toBe(
      expected,
    )
  })

  it('more terms than it keeps -> it lacks none of its own positions, but still a longer old term', () => {
    const terms = Array.from({ length: LINEAGE_TERMS_MAX + 3 }, (_, i) => `${i + 1}a`)
    const lineage = lineageOf(terms.join(' '))
    expect(lineage.termEnds).toHaveLength(LINEAGE_TERMS_MAX)
    expect(lineageOf('1a 2a 3a 4a 5a').termEnds.filter((end) => lacksPosition(lineage, end))).toEqual([])
    expect(lacksPosition(lineage, summaryOf('1a 1b 1c 1d').committed)).toBe(true)
  })

  it('after a snapshot without a lineage -> it agrees with the whole log', () => {
    const whole = lineageOf('1 1a 1b 2 2c')
    const partial = lineageOf('1b 2 2c', { base: { index: 2, term: 1 }, termEnds: [] })
    expect(partial.termEnds).toEqual(whole.termEnds.slice(1))
    expect(whole.termEnds.filter((end) => lacksPosition(partial, end))).toEqual([])
  })
})

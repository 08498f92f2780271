import { describe, expect, it } from 'vitest'
import {
  FetchSession,
  pendingUpdates,
  type SentOffsets,
  type SessionPartition,
} from '../../../src/core/replication/fetch-session.ts'
import type { TopicPartition } from '../../../src/model/ids.ts'

type Expected = Partial<SessionPartition<string>>

const source = {}

/** Partition 0 of the topic with this one-letter id. */
const at = (topicId: string): TopicPartition => ({ topicId, partition: 0 })
const nameOf = ({ target }: SessionPartition<string>): string => target.topicId

function sessionOf<Name extends string>(names: readonly Name[]) {
  const session = new FetchSession<string>({ partitionsMax: 10 })
  const entries = names.map((name) => [name, session.upsert(at(name), `of ${name}`, source)])
  return { session, ...(Object.fromEntries(entries) as Record<Name, SessionPartition<string>>) }
}

function look(session: FetchSession<string>): readonly string[] {
  const names: string[] = []
  for (let next = session.takeDirty(); next !== null; next = session.takeDirty()) names.push(nameOf(next))
  return names
}

describe('FetchSession', () => {
  it('advance: the epochs in their order -> taken; a repeated or skipped one -> refused', () => {
    const { session } = sessionOf([])
    expect([0, 1, 2].map((epoch) => session.advanceEpoch(epoch))).toEqual([true, true, true])
    expect([2, 4, 0].map((epoch) => session.advanceEpoch(epoch))).toEqual([false, false, false])
    expect(session.advanceEpoch(3)).toBe(true)
  })

  it('look: what was stated -> looked at once, and no more before it moves', () => {
    const { session, b } = sessionOf(['a', 'b', 'c'])
    expect(look(session)).toEqual(['a', 'b', 'c'])
    expect(look(session)).toEqual([])
    session.markDirty(b)
    session.markDirty(b)
    expect(look(session)).toEqual(['b'])
  })

  it('keep: what could not be told yet -> again before those that moved meanwhile', () => {
    const { session, a, b } = sessionOf(['a', 'b'])
    look(session)
    session.markDirty(b)
    session.requeue([a])
    expect(look(session)).toEqual(['a', 'b'])
  })

  it('look: given up half way -> the others keep their turn', () => {
    const { session, a } = sessionOf(['a', 'b', 'c'])
    expect(session.takeDirty()).toBe(a)
    expect(look(session)).toEqual(['b', 'c'])
  })

  it('state: a partition that got records and is stated again -> behind those that did not', () => {
    const { session, a } = sessionOf(['a', 'b'])
    session.onResponse(a, null, true)
    session.upsert(at('a'), 'further', source)
    expect(look(session)).toEqual(['b', 'a'])
  })

  it('answered: the statement ended -> no move is noticed before the next statement', () => {
    const { session, a } = sessionOf(['a'])
    look(session)
    session.onResponse(a, null, true)
    session.markDirty(a)
    expect([look(session), session.takeChangedPartitions()]).toEqual([[], []])
    session.upsert(at('a'), 'again', source)
    expect(look(session)).toEqual(['a'])
  })

  it('answered: it did not end -> still watched, with what was told', () => {
    const { session, a } = sessionOf(['a'])
    look(session)
    const told = { highWatermark: 3, logStartOffset: 1 }
    session.onResponse(a, told, false)
    expect(a).toMatchObject({
      isActive: true,
      hasResponse: true,
      lastSent: told,
    } satisfies Expected)
    session.markDirty(a)
    expect(look(session)).toEqual(['a'])
  })

  it('state: under the same leader -> what was told stays; under another one -> it counts no more', () => {
    const { session, a } = sessionOf(['a'])
    const told = { highWatermark: 3, logStartOffset: 1 }
    session.onResponse(a, told, true)
    session.upsert(at('a'), 'further', source)
    expect(a).toMatchObject({ lastSent: told, hasResponse: false } satisfies Expected)
    session.upsert(at('a'), 'further', {})
    expect(a.lastSent).toBeNull()
  })

  it('REP-39: a partition moved since the reader was heard of -> told by its next request, once', () => {
    const { session, a, b, c } = sessionOf(['a', 'b', 'c'])
    look(session)
    session.markDirty(a)
    session.markDirty(b)
    session.markDirty(c)
    look(session)
    // Stated anew and forgotten: there is nothing to hear of what was said before.
    session.upsert(at('b'), 'b', source)
    session.forget(at('c'))
    expect(session.takeChangedPartitions().map(nameOf)).toEqual(['a'])
    expect(session.takeChangedPartitions()).toEqual([])
  })

  it('forget: it is not in the session any more, and no move of it is noticed', () => {
    const { session, a } = sessionOf(['a', 'b'])
    expect(session.forget(at('a'))?.isActive).toBe(false)
    expect(session.forget(at('a'))).toBeNull()
    session.markDirty(a)
    expect([look(session), session.size]).toEqual([['b'], 1])
  })

  it('countNew: only partitions that are not there', () => {
    expect(sessionOf(['a', 'b']).session.countNewPartitions(['a', 'c', 'd'].map(at))).toBe(2)
  })
})

describe('pendingUpdates', () => {
  const told = { highWatermark: 5, logStartOffset: 2 }
  it.each<[string, Parameters<typeof pendingUpdates>[0], SentOffsets, boolean, boolean]>([
    ['never answered', { hasResponse: false, lastSent: told }, told, true, false],
    ['nothing told by this leader', { hasResponse: true, lastSent: null }, told, true, true],
    ['nothing new', { hasResponse: true, lastSent: told }, told, false, false],
    [
      'a new high watermark',
      { hasResponse: true, lastSent: told },
      { ...told, highWatermark: 6 },
      false,
      true,
    ],
    ['a new log start', { hasResponse: true, lastSent: told }, { ...told, logStartOffset: 3 }, true, false],
  ])('%s -> told in an answer, noted or neither', (_, partition, bounds, isOpen, isHighWatermarkNew) => {
    expect(pendingUpdates(partition, bounds)).toEqual({
      mustRespond: isOpen,
      isHighWatermarkNew,
    } satisfies ReturnType<typeof pendingUpdates>)
  })
})

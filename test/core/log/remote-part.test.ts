import { describe, expect, it } from 'vitest'
import { EpochHistory } from '../../../src/core/log/epoch-history.ts'
import { leaderPreparation } from '../../../src/core/log/remote-part.ts'
import { checkTokenPosition } from '../../../src/core/replication/log-position.ts'

/** `2@5` is epoch 2 from offset 5. */
function epochsOf(text: string): EpochHistory {
  const pairs = [...text.matchAll(/(\d+)@(\d+)/g)]
  return new EpochHistory(
    pairs.map(([, epoch, start]) => ({ epoch: Number(epoch), startOffset: Number(start) })),
  )
}

describe('a new leader, with objects that end at offset 10 in epoch 2', () => {
  const range = { manifest: 'm', startOffset: 0, endOffset: 10, sizeBytes: 1, objectCount: 1, lastEpoch: 2 }

  it.each([
    [0, 10, '1@0 2@5', null],
    [10, 12, '1@0 2@5 3@10', null],
    [0, 9, '1@0 2@5', 'start-at-remote-end'],
    [0, 12, '1@0', 'start-at-remote-end'],
    [0, 12, '1@0 2@5 3@9', 'start-at-remote-end'],
    [10, 10, '', null],
    [10, 12, '2@10', null],
    [10, 12, '1@10', 'start-at-remote-end'],
    [11, 12, '2@11', null],
  ])(
    'OBJ-05: a local log from %i to %i with the epochs "%s" -> %s',
    (localLogStartOffset, logEndOffset, epochs, expected) => {
      const log = { localLogStartOffset, logEndOffset, epochs: epochsOf(epochs) }
      expect(leaderPreparation({ version: 1, range, source: null }, log)).toBe(expected)
    },
  )
})

describe('lost leader epochs', () => {
  it.each([
    ['', '1@0 2@5'],
    ['2@7 4@8', '1@0 2@5 4@8'],
    ['2@5', '1@0 2@5'],
    ['1@7', '1@7'],
    ['5@11', '5@11'],
  ])('"%s", with those of the objects prepended -> "%s"', (local, expected) => {
    const history = epochsOf(local)
    expect(history.prepend(epochsOf('1@0 2@5 4@8').entries, 10, 8)).toBe(local !== expected)
    expect(history.entries).toEqual(epochsOf(expected).entries)
  })

  it('OBJ-17: a token from before the known epochs -> waits, and is not reported as lost', () => {
    const offsets = { logStartOffset: 0, logEndOffset: 12, highWatermark: 12 }
    const replica = { ...offsets, epochs: epochsOf('2@10'), leaderEpoch: 2, leader: null }
    expect(checkTokenPosition({ offset: 3, leaderEpoch: 1 }, replica)).toBe('behind')
  })
})

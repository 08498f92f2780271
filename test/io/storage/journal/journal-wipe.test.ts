import { describe, expect, it } from 'vitest'
import { nextTurn } from '../../../support/promises.ts'
import { GatedDisk } from '../append/gated-disk.ts'
import { P0, P1, PATH } from '../directory-fixtures.ts'
import { filesContaining } from '../file-search.ts'
import { textsOf } from '../fixtures.ts'
import { memoryDisk } from '../memory-disk.ts'
import {
  append,
  appendEach,
  firstSegmentOf,
  JOURNAL_PATH,
  numbered,
  openJournaled,
} from './journal-fixtures.ts'

describe('the records of a deleted partition leave the journal', () => {
  it.each(
    ['interval', 'close', 'crash'].flatMap((event) => [3, 31, 100].map((count) => [event, count] as const)),
  )('%s after %i rounds', async (event, count) => {
    let disk = memoryDisk()
    let run = await openJournaled(disk)
    await appendEach(await run.open(P0), numbered('secret', count))
    await appendEach(await run.open(P1), ['kept'])
    await run.directory.deletePartition(P0)
    expect(filesContaining(disk, PATH, ['secret'])).toEqual([JOURNAL_PATH])
    if (event === 'crash') {
      disk = disk.afterKill()
      run = await openJournaled(disk)
    }
    if (event === 'close') await run.directory.close({ cleanBrokerEpoch: 1 })
    else run.clock.advance(60_000)
    await nextTurn()
    expect(filesContaining(disk.snapshot().afterPowerLoss(), JOURNAL_PATH, ['secret'])).toEqual([])
    expect(filesContaining(disk, PATH, ['secret'])).toEqual([])
    expect(filesContaining(disk, PATH, ['kept'])).toEqual([firstSegmentOf(P1)])
  })

  it('a round that needs the sectors that are being wiped -> it waits, and survives a crash', async () => {
    const gated = new GatedDisk()
    const { open, directory } = await openJournaled(gated.disk)
    const log = await open(P0)
    const texts = numbered('a', 60)
    await appendEach(log, texts)
    gated.hold({ kind: 'read', path: '/journal' })
    const checkpoint = directory.journal.checkpoint()
    await nextTurn()
    await appendEach(log, ['during the read'])
    gated.hold({ kind: 'write', path: '/journal' })
    await gated.release({ kind: 'read' })
    gated.holdNoMore()
    const written = append(log, 'during the write')
    await nextTurn()
    gated.open()
    await Promise.all([checkpoint, written, log.flush()])
    const next = await openJournaled(gated.disk.afterKill())
    expect(await textsOf(await next.open(P0))).toEqual([...texts, 'during the read', 'during the write'])
  })
})

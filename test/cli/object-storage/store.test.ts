import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { describe, expect, it, onTestFinished } from 'vitest'
import { runCommand } from '../../../src/cli/main.ts'
import { describeTakeover } from '../../../src/cli/object-storage/store.ts'
import { EXIT } from '../../../src/cli/terminal/terminal.ts'
import { startCluster } from '../../../src/testing/index.ts'
import { capture } from '../capture.ts'

describe('vltava store take-over', () => {
  it('another cluster has claimed the prefix -> nothing changes without --yes, and backups work after it', async () => {
    const directory = mkdtempSync(join(tmpdir(), 'vltava-takeover-'))
    onTestFinished(() => rmSync(directory, { recursive: true }))
    const settings = { 'remote.storage.url': pathToFileURL(directory).href }
    const cluster = await startCluster({ brokers: 1, sockets: true, settings })
    onTestFinished(() => cluster.stop())
    const vltava = (line: string) =>
      capture((terminal) => runCommand([...line.split(' '), '-b', cluster.bootstrap], terminal))
    const outcome = (code: number, text: string) => ({ code, text: expect.stringContaining(text) })
    await vltava('backup create')
    expect(await vltava('store take-over')).toMatchObject(outcome(EXIT.done, 'This cluster owns'))
    const clusterId = readdirSync(directory).find((name) => !name.startsWith('.'))!
    writeFileSync(join(directory, clusterId, 'owner', '000000000000099-firm-rival'), '\n')
    for (let i = 0; i < 2; i++)
      expect(await vltava('store take-over')).toMatchObject(
        outcome(EXIT.usage, 'another cluster with the same id'),
      )
    expect(await vltava('store take-over --yes')).toMatchObject(outcome(EXIT.done, 'Deletions resume'))
    expect(await vltava('backup create')).toMatchObject(outcome(EXIT.done, 'complete'))
  })

  it.each([
    [false, 'They stay, unless you add --delete-unknown'],
    [true, 'Their records will be deleted'],
  ])('a plan with losses, --delete-unknown is %s -> each is listed', (deletesUnknown, fate) => {
    const plan = {
      prefix: 's3://b/c',
      refusal: 'This cluster does not own s3://b/c',
      unknownObjectCount: 3,
      unknownBytes: 4_096,
      unknown: [{ topic: 'events', partition: 1, startOffset: 70, objectCount: 2, sizeBytes: 2_048 }],
      missingPartitionCount: 1,
      missing: [{ topic: 'orders', partition: 0, startOffset: 5, endOffset: 10 }],
      unknownBackups: ['newer'],
      missingBackups: ['older'],
    }
    const text = describeTakeover(plan, deletesUnknown)
    for (const part of [fate, /events +1 +70 +2/, /orders +0 +5 +9/, 'More partitions', 'newer', 'older'])
      expect(text).toMatch(part)
  })
})

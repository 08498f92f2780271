// A cluster on virtual time, with a host of its own for the tables, so that they can be cut off.

import { seededRandom } from '../../../src/base/random.ts'
import { Reader } from '../../../src/client/reader/reader.ts'
import {
  openTable,
  type ReadonlyTable,
  type TableChange,
  type TableOptions,
} from '../../../src/client/table.ts'
import type { Codec } from '../../../src/client/typed/codecs/codec.ts'
import { text } from '../../../src/client/typed/codecs/schema-codecs.ts'
import type { TopicCreateOptions } from '../../../src/client/typed/create-options.ts'
import { createWebCpu } from '../../../src/io/platform/web/web-cpu.ts'
import { RecordingLog } from '../../../src/testing/index.ts'
import { startSite } from '../../broker/object-storage/restore/site.ts'
import { resolveClientSettings } from '../client-settings.ts'

export const KINDS = ['client', 'reader'] as const

export async function startTables(
  kind: (typeof KINDS)[number],
  create: TopicCreateOptions = {},
  cluster: { readonly nodes?: number; readonly settings?: Record<string, string | number> } = {},
) {
  const stage = await startSite({ url: null, ...cluster })
  const log = new RecordingLog()
  const { client, timerCountingClock: clock, ...host } = stage.cluster.client({ options: { log } })
  const transport = stage.network.endpoint(host)
  const init = {
    bootstrap: stage.cluster.bootstrap,
    environment: { clock, log, transport, random: seededRandom(1), cpu: createWebCpu(), hashing: null },
    settings: resolveClientSettings({}),
  }
  const reader = new Reader({ ...init, loadCodec: () => null })
  const topic = stage.client.topic('t', { value: text(), tombstones: true })
  await stage.done(topic.create(create))
  const changes: (readonly TableChange<string>[])[] = []
  const startOpening = (
    options?: TableOptions,
    value: Codec<string> = text(),
  ): Promise<ReadonlyTable<string>> =>
    kind === 'client'
      ? client.topic('t', { value }).table(options)
      : openTable(reader.topic('t', { value }), options)
  return {
    stage,
    topic,
    log,
    clock,
    changes,
    init,
    startOpening,
    owner: kind === 'client' ? client : reader,
    open: async (...args: Parameters<typeof startOpening>) => {
      const table = await stage.done(startOpening(...args))
      table.subscribe((batch) => changes.push(batch))
      return table
    },
    write: async (values: Record<string, string | null>) => {
      for (const [key, value] of Object.entries(values)) await stage.done(topic.send(value, { key }))
    },
    /** Returns the function that commits it. */
    beginTransaction: async (key: string) => {
      let commit: (() => void) | undefined
      const ended = stage.client.transaction(async (tx) => {
        await topic.send('in tx', { key, tx })
        await new Promise<void>((resolve) => {
          commit = resolve
        })
      })
      await stage.until(() => commit !== undefined)
      return () => {
        commit!()
        return stage.done(ended)
      }
    },
    cutOff: () => {
      for (const name of stage.cluster.hostNames) {
        if (name === host.name) continue
        stage.network.blockOneWay(host.name, name)
        stage.network.breakChannels(host.name, name)
      }
    },
  }
}

export const contentsOf = (table: Iterable<[string, string]>) => Object.fromEntries(table)

// The readers that stop at the end of a topic: `consume --exit-at-end`, typed topics and the browser reader.
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import { WebSocket } from 'ws'
import { runCommand } from '../../../src/cli/main.ts'
import { EXIT } from '../../../src/cli/terminal/terminal.ts'
import type { Client } from '../../../src/client/client.ts'
import { createClient } from '../../../src/client/node.ts'
import { createReader } from '../../../src/client/reader.ts'
import { text } from '../../../src/client/typed/codecs/schema-codecs.ts'
import { ISOLATION_LEVELS } from '../../../src/model/transactions.ts'
import { ScriptedLog } from '../../broker/scripted-log.ts'
import { holdTransaction } from '../../client/admin/held-transaction.ts'
import { Nodes } from '../../kafka/nodes.ts'
import { capture } from '../capture.ts'

const INCOMPLETE =
  'The read is incomplete: t/0 is blocked by a transaction of producer 1000067, .* at offset 7.*'

const nodes = new Nodes()
let bootstrap: string
let client: Client
let log: ScriptedLog

beforeAll(async () => {
  const server = await nodes.start({
    'offsets.topic.num.partitions': 1,
    'transaction.state.log.num.partitions': 1,
  })
  bootstrap = server.url
  client = createClient({ bootstrap, log: null })
  await client.admin.createTopic({ name: 't', partitions: 1 })
  await client.admin.listOffsets({ topic: 't' })
  log = ScriptedLog.of([server], 't', 2_000)
  await log.write('A2 A+ A A+ B B- C p')
})
afterAll(async () => {
  await client.close()
  await nodes.stop()
})

const consume = (options: string): ReturnType<typeof capture> =>
  capture((terminal) =>
    runCommand(
      `consume t -e --transaction-wait 20ms -f %o -b ${bootstrap} ${options}`.trim().split(' '),
      terminal,
    ),
  )

describe('consume --exit-at-end, with an abort and an open transaction at the end', () => {
  it.each([
    ['--isolation read_uncommitted', '013578'],
    ['--from -3 --isolation-level read_uncommitted', '578'],
    ['--group c --from -3 --isolation read_uncommitted', '578'],
  ])('%j -> prints the offsets %j', async (options, offsets) => {
    expect(await consume(options)).toEqual({ code: EXIT.done, text: offsets })
  })

  it.each(['', '--from -2', '--from 8', '--group a'])('%j -> prints nothing, and fails', async (options) => {
    expect(await consume(options)).toEqual({
      code: EXIT.failed,
      text: expect.stringMatching(`^vltava: ${INCOMPLETE}`),
    })
  })

  it.each([
    ['--from 10 --isolation read_uncommitted', 'ends at offset 9'],
    ['--isolation serializable', 'must be read_committed or read_uncommitted, got "serializable"'],
  ])('%s -> an error', async (options, message) => {
    const { code, text: output } = await consume(options)
    expect([code === EXIT.done, output]).toEqual([false, expect.stringContaining(message)])
  })
})

it('topic delete-records --before end, with an open transaction -> says that records remain', async () => {
  await client.admin.createTopic({ name: 'kept' })
  const commit = await holdTransaction(client, 'held', [{ topic: 'kept', value: 'open' }])
  const command = `topic delete-records kept --partition 0 --before end --yes -b ${bootstrap}`
  const { text: output } = await capture((terminal) => runCommand(command.split(' '), terminal))
  expect(output).toContain('It is not empty: a transaction is open at offset 0.')
  await commit()
})

it.each(ISOLATION_LEVELS)(
  'records({ follow: false }) with %s, one batch per fetch -> client and reader read everything, or fail',
  async (isolation) => {
    vi.stubGlobal('WebSocket', WebSocket)
    const reader = createReader({ bootstrap, log: null })
    onTestFinished(async () => {
      await reader.close()
      vi.unstubAllGlobals()
    })
    const codecs = { value: text() }
    for (const topic of [client.topic('t', codecs), reader.topic('t', codecs)])
      for (const last of [2, 99]) {
        const offsets: number[] = []
        const options = {
          from: { last },
          follow: false,
          transactionWaitMs: 20,
          consumer: { isolation, maxBytes: 1_024 },
        }
        const reading = async (): Promise<void> => {
          for await (const { offset } of topic.records(options)) offsets.push(offset)
        }
        if (isolation === 'read_committed') await expect(reading()).rejects.toThrow(new RegExp(INCOMPLETE))
        else await reading()
        expect(offsets).toEqual(isolation === 'read_committed' ? [] : log.expected(0, isolation).slice(-last))
      }
  },
)

// The readers that stop at the end of a topic: `consume --exit-at-end`, typed topics and the browser reader.
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import { WebSocket } from 'ws'
import { runCommand } from '../../../src/cli/main.ts'
import { EXIT } from '../../../src/cli/terminal/terminal.ts'
import type { Client } from '../../../src/client/client.ts'
import { createClient } from '../../../src/client/node.ts'
import { createReader } from '../../../src/client/reader.ts'
import { text } from '../../../src/client/typed/codecs/text-codecs.ts'
import { ISOLATION_LEVELS } from '../../../src/model/transactions/transaction.ts'
import { ScriptedLog } from '../../broker/scripted-log.ts'
import { holdTransaction } from '../../client/admin/held-transaction.ts'
import { logOfWarnings } from '../../client/groups/stage.ts'
import { Nodes } from '../../kafka/nodes.ts'
import { capture } from '../capture.ts'

const INCOMPLETE =
  'The read is incomplete: t/0 is blocked by a transaction of producer 1000067, .* at offset 7.*'

const nodes = new Nodes()
const warnings: unknown[] = []
const warningLog = logOfWarnings((event, { detail }) => event === 'read-incomplete' && warnings.push(detail))
let bootstrap: string
let client: Client
let log: ScriptedLog

beforeAll(async () => {
  const server = await nodes.start({
    'offsets.topic.num.partitions': 1,
    'transaction.state.log.num.partitions': 1,
  })
  bootstrap = server.url
  client = createClient({ bootstrap, log: warningLog })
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
    ['', '013'],
    ['--isolation read_uncommitted', '013578'],
    ['--from -2', '13'],
    ['--from -3 --isolation-level read_uncommitted', '578'],
    ['--from 4', ''],
    ['--from 8', ''],
    ['--group a', '013'],
    ['--group b --from 4', ''],
    ['--group c --from -3 --isolation read_uncommitted', '578'],
  ])('%j -> prints the offsets %j, and warns unless they are all', async (options, offsets) => {
    const warning = options.includes('read_uncommitted') ? '' : `vltava: ${INCOMPLETE}\n`
    expect(await consume(options)).toEqual({
      code: EXIT.done,
      text: expect.stringMatching(`^${offsets}${warning}$`),
    })
  })

  it.each([
    ['--fail-if-incomplete', 'The read is incomplete'],
    ['--fail-if-incomplete --group d', 'The read is incomplete'],
    ['--from 10', 'ends at offset 9'],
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
  'records({ follow: false }) with %s, one batch per fetch -> client and reader end, and warn of the rest',
  async (isolation) => {
    vi.stubGlobal('WebSocket', WebSocket)
    const reader = createReader({ bootstrap, log: warningLog })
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
        for await (const { offset } of topic.records(options)) offsets.push(offset)
        expect(offsets).toEqual(log.expected(0, isolation).slice(-last))
        expect(warnings.splice(0)).toEqual(
          isolation === 'read_committed' ? [expect.stringMatching(INCOMPLETE)] : [],
        )
      }
  },
)

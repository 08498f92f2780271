// The flags --store-header and --id-header of `vltava gateway`.
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { freePorts } from '../../src/cli/local/ports.ts'
import { text } from '../../src/client/node.ts'
import { startBroker } from '../../src/server/start-broker.ts'
import { makeDirectory, removeDirectory, runCommand } from './command.ts'
import { startGatewayProcess } from './gateways.ts'

it('a webhook that is delivered twice -> one record, with the named headers', async () => {
  const directory = makeDirectory('webhook')
  onTestFinished(() => removeDirectory(directory))
  const broker = await startBroker({ dataDir: join(directory, 'data'), log: null })
  onTestFinished(() => broker.stop())
  const topic = broker.client().topic('hooks', { value: text() })
  await topic.create({ keyIndex: true })
  const flags = '--id-header X-Delivery --store-header X-Event --store-header X-Signature'.split(' ')
  const gateway = await startGatewayProcess((await freePorts(1))[0]!, ['-b', broker.url, ...flags])
  onTestFinished(() => void gateway.child.kill('SIGKILL'))

  const init = {
    method: 'POST',
    body: 'a',
    headers: { 'X-Delivery': '1', 'X-Event': 'push', 'X-Signature': 's' },
  }
  for (const duplicate of [false, true])
    expect(await (await fetch(`${gateway.url}/v1/topics/hooks/records`, init)).json()).toMatchObject({
      duplicate,
    })
  const records: unknown[] = []
  for await (const record of topic.records({ follow: false })) records.push(record)
  expect(records).toMatchObject([{ value: 'a', headers: { 'x-event': 'push', 'x-signature': 's' } }])
})

it.each(['--store-header a --store-header Authorization', '--id-header Cookie'])(
  'vltava gateway %s -> a usage error',
  async (flags) => {
    const result = await runCommand(['gateway', ...flags.split(' ')])
    expect(result).toMatchObject({ code: 2, stderr: expect.stringContaining('take a header name, except') })
  },
)

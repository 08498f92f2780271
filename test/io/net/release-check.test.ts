import { expect, it } from 'vitest'
import { raftMessage } from '../../../src/formats/protocol/peer/quorum.ts'
import { PeerFailureLog } from '../../../src/io/net/handshake.ts'
import { checkServerRelease } from '../../../src/io/net/handshake-checks.ts'
import { MemoryNetwork } from '../../../src/io/net/memory-transport.ts'
import { openConnection } from '../../../src/io/net/open-connection.ts'
import { VltavaError } from '../../../src/model/errors.ts'
import { ManualClock } from '../../../src/testing/process/manual-clock.ts'
import { RecordingLog } from '../../../src/testing/process/recording-log.ts'
import { settle } from './settle.ts'
import { CLUSTER, openOptions, peerCredentials, testNode } from './test-node.ts'

async function dial(software: string, isPeer: boolean) {
  const clock = new ManualClock()
  const transport = new MemoryNetwork(clock)
  const { onChannel, log } = testNode({ clock, nodeId: 1 })
  await transport.listen({ host: 'node-1', port: 1, onChannel })
  const asPeer = isPeer ? peerCredentials() : null
  const options = openOptions(
    { clock, transport, url: 'ws://node-1:1' },
    { software, asPeer, clusterId: CLUSTER },
  )
  const outcome = openConnection(options).then(
    () => 'connected',
    ({ code, message }) => `${code} ${message}`,
  )
  await settle(clock)
  return { outcome: await outcome, warnings: log.named(isPeer ? 'peer-refused' : 'client-refused').length }
}

it.each([
  [
    'vltava-client/0.1.0',
    false,
    /^UNSUPPORTED_VERSION This client runs vltava-client\/0.1.0, but 0.6.0 or later is needed. Upgrade/,
    1,
  ],
  ['vltava-client/0.5.0', false, /^UNSUPPORTED_VERSION/, 1],
  [
    'vltava/0.5.0',
    true,
    /^UNSUPPORTED_VERSION Node 7 runs vltava\/0.5.0, but 0.6.0 or later .* Stop every node/,
    1,
  ],
  ['vltava-client/0.6.0', false, /^connected/, 0],
  ['vltava-client/0.10.0', false, /^connected/, 0],
  ['vltava/0.6.0', true, /^connected/, 0],
  ['my-vltava-client/0.1.0', false, /^connected/, 0],
])('a caller that runs %s, as a peer: %s -> %s', async (software, isPeer, outcome, warnings) => {
  expect(await dial(software, isPeer)).toEqual({ outcome: expect.stringMatching(outcome), warnings })
})

it.each([
  ['vltava/0.5.0', 39, 'Node 2 at ws://b:1 runs vltava/0.5.0, but 0.6.0 or later is needed'],
  ['vltava', 39, 'Node 2 at ws://b:1 runs a release before 0.6.0'],
  ['vltava', 40, null],
  ['my-service/0.1.0', 41, null],
])(
  'a node that calls itself %s, and reads metadata version %d -> refusal: %s',
  (software, version, refusal) => {
    const check = () =>
      checkServerRelease(
        { nodeId: 2, software, apiVersions: [{ key: raftMessage.key, version }] },
        'ws://b:1',
        'Upgrade it.',
      )
    if (refusal === null) expect(check).not.toThrow()
    else expect(check).toThrow(refusal)
  },
)

it('old clients that retry -> one warning for each host and client id, up to a limit', () => {
  const log = new RecordingLog()
  const failures = new PeerFailureLog(log)
  const refuse = (address: string, clientId: string) =>
    failures.onClientRefused(address, clientId, new VltavaError('UNSUPPORTED_VERSION'))
  for (const address of ['a:1', 'a:2', 'b:1'])
    for (const clientId of ['billing', 'mailer']) refuse(address, clientId)
  expect(log.named('client-refused')).toHaveLength(4)
  for (let i = 0; i < 1_000; i++) refuse('c:1', String(i))
  expect(log.named('client-refused')).toHaveLength(100)
})

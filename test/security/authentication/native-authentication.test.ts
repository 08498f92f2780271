import { describe, expect, it, vi } from 'vitest'
import type { Wire } from '../../../src/base/schema.ts'
import { buildOAuthBearerMessage } from '../../../src/core/security/sasl-messages.ts'
import { authenticate, hello, logIn } from '../../../src/formats/protocol/hello.ts'
import { APIS } from '../../../src/formats/protocol/wire/api-table.ts'
import { CLOSE_CODES } from '../../../src/io/net/close-codes.ts'
import { registerHandshake } from '../../../src/io/net/handshake.ts'
import { Router } from '../../../src/io/net/router.ts'
import {
  HELLO_TIMEOUT_MS,
  MESSAGE_MAX_BYTES,
  MESSAGE_UNAUTHENTICATED_MAX_BYTES,
} from '../../../src/model/limits.ts'
import { NativeAuthentication } from '../../../src/security/authentication/native-authentication.ts'
import { operatorToken } from '../../../src/server/security/operator-token.ts'
import { FakeChannel } from '../../io/net/fake-channel.ts'
import { settle } from '../../io/net/settle.ts'
import { CLUSTER, incarnationOf, SECRET } from '../../io/net/test-node.ts'
import { LoginRig } from './login-rig.ts'

const WILL_LOG_IN = ['x', null, null, true]
const rig = await new LoginRig().withUser()
const router = new Router(rig.log)
const accept = registerHandshake({
  ...rig.environment,
  router,
  admission: new NativeAuthentication(rig, router),
  nodeId: 1,
  incarnationId: incarnationOf(1),
  isBroker: false,
  isController: true,
  software: 'vltava/9.9.9',
  clusterId: () => CLUSTER,
  secret: SECRET,
})

function greeted(body: Wire, channel = new FakeChannel()): FakeChannel {
  accept(channel)
  channel.deliver({ apiKey: hello.key, body })
  return channel
}

async function showToken(channel: FakeChannel): Promise<void> {
  channel.deliver({
    apiKey: logIn.key,
    body: ['OAUTHBEARER', buildOAuthBearerMessage(await operatorToken(SECRET, rig.clock.wallMs()))],
  })
  await settle(rig.clock)
}

describe('the handshake of a node that requires logins', () => {
  it('SEC-32: a hello that announces no login -> refused with the remedy', () => {
    const channel = greeted(['x', null, null])
    expect(channel.takeFrames()).toMatchObject([
      { errorCode: 58, body: expect.stringContaining('the option auth') },
    ])
    expect(channel.endings).toMatchObject([{ code: CLOSE_CODES.REFUSED.code }])
  })

  it('SEC-17: any API before the end of the login, also one-way -> the connection closes', () => {
    for (const api of APIS.filter((one) => one !== logIn)) {
      for (const kind of [0, 2] as const) {
        const channel = greeted(WILL_LOG_IN)
        channel.deliver({ kind, apiKey: api.key })
        const { code } =
          api === hello || api === authenticate ? CLOSE_CODES.REFUSED : CLOSE_CODES.HELLO_EXPECTED
        expect(channel.endings, api.name).toMatchObject([{ code }])
      }
    }
  })

  it('SEC-32: a claim to be a peer, and then a login -> refused', async () => {
    const channel = greeted(['x', null, [2, incarnationOf(2), 1, new Uint8Array(32)], true])
    await showToken(channel)
    expect(channel.takeFrames()).toMatchObject([{ errorCode: 0 }, { errorCode: 58 }])
  })

  it('SEC-01, SEC-37: until the login -> no release, no large message and no place of a client', async () => {
    const admit = vi.fn(() => true)
    const channel = greeted(WILL_LOG_IN, Object.assign(new FakeChannel(), { admit }))
    expect(JSON.stringify(channel.takeFrames())).not.toContain('9.9.9')
    expect([channel.messageMaxBytes, admit.mock.calls]).toEqual([MESSAGE_UNAUTHENTICATED_MAX_BYTES, []])
    await showToken(channel)
    await showToken(channel)
    expect([channel.messageMaxBytes, admit.mock.calls, channel.endings]).toEqual([
      MESSAGE_MAX_BYTES,
      [['client']],
      [],
    ])
  })

  it('SEC-07: a login that stops half way -> closed at the deadline, and a complete one is not', async () => {
    const [half, whole] = [greeted(WILL_LOG_IN), greeted(WILL_LOG_IN)]
    half.deliver({ apiKey: logIn.key, body: ['SCRAM-SHA-256', 'n,,n=alice,r=x'] })
    await showToken(whole)
    rig.clock.advance(HELLO_TIMEOUT_MS)
    await settle(rig.clock)
    expect([half.endings, whole.endings]).toMatchObject([[{ code: CLOSE_CODES.HELLO_TIMEOUT.code }], []])
  })
})

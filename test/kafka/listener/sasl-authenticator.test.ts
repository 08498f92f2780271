import kafkajs, { type SASLOptions } from 'kafkajs'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { ScramClient } from '../../../src/client/common/scram-client.ts'
import { type Client, createClient } from '../../../src/client/node.ts'
import { buildClientFirst, buildOAuthBearerMessage } from '../../../src/core/security/sasl-messages.ts'
import { apiVersionsApi, metadataApi } from '../../../src/formats/kafka-wire/apis/metadata.ts'
import {
  alterUserScramCredentialsApi,
  saslAuthenticateApi,
  saslHandshakeApi,
} from '../../../src/formats/kafka-wire/apis/security.ts'
import { TcpListenerFactory } from '../../../src/io/net/node/frame-listener.ts'
import { HELLO_TIMEOUT_MS } from '../../../src/model/limits.ts'
import { operatorToken } from '../../../src/server/security/operator-token.ts'
import { KafkaSocket, type Received } from '../kafka-socket.ts'
import { Nodes } from '../nodes.ts'

const USER = { username: 'žofie,a=b', password: 'příliš dlouhé heslo' }
const CLOSED = 'the connection closed'
const nodes = new Nodes()
const ofOperator = (): Promise<string> => operatorToken(new Uint8Array(32), Date.now())
let address: string
let url: string
let operator: Client

beforeAll(async () => {
  const server = await nodes.start({ login: 'required' })
  address = server.kafka!
  url = server.url
  operator = createClient({ bootstrap: url, auth: { token: ofOperator } })
  await operator.admin.users.create({ name: USER.username, password: USER.password })
  await operator.admin.createTopic({ name: 'news', partitions: 1, replicationFactor: 1 })
})

afterAll(async () => {
  await operator.close()
  await nodes.stop()
})

/** The record is larger than a request before the login may be. */
async function produce(sasl: SASLOptions): Promise<unknown> {
  const kafka = new kafkajs.Kafka({
    brokers: [address],
    sasl,
    logLevel: 0,
    connectionTimeout: 60_000,
    retry: { retries: 0 },
  })
  const producer = kafka.producer()
  try {
    await producer.connect()
    return await producer.send({ topic: 'news', messages: [{ value: Buffer.alloc(200_000) }] })
  } finally {
    await producer.disconnect()
  }
}

async function show(socket: KafkaSocket, token: string): Promise<Received<typeof saslAuthenticateApi>> {
  await socket.call(saslHandshakeApi, 1, { mechanism: 'OAUTHBEARER' })
  return socket.call(saslAuthenticateApi, 2, { authBytes: Buffer.from(buildOAuthBearerMessage(token)) })
}

async function tokenOfNewUser(name: string): Promise<string> {
  await operator.admin.users.create({ name, password: USER.password })
  const client = createClient({ bootstrap: url, auth: { user: name, password: USER.password } })
  const { token } = await client.admin.tokens.create({
    scopes: [{ resource: 'topic', name: 'news', access: 'write' }],
  })
  await client.close()
  return token
}

const topicsAt = async (socket: KafkaSocket): Promise<unknown> =>
  (await socket.call(metadataApi, 1, { topics: null })).topics.map(({ name }) => name)

describe('SASL at the Kafka listener', () => {
  it('kafkajs with both SCRAMs and with a token -> it writes', async () => {
    const value = await tokenOfNewUser('writer')
    const ways: SASLOptions[] = [
      { mechanism: 'scram-sha-256', ...USER },
      { mechanism: 'scram-sha-512', ...USER },
      { mechanism: 'oauthbearer', oauthBearerProvider: () => Promise.resolve({ value }) },
    ]
    for (const sasl of ways) expect(await produce(sasl)).toMatchObject([{ errorCode: 0 }])
  })

  it('kafkajs with a wrong password -> it is told, and the audit log says who from where', async () => {
    await expect(produce({ mechanism: 'scram-sha-256', ...USER, password: 'x' })).rejects.toThrow(
      'the password is wrong',
    )
    expect(nodes.log.named('login-refused').at(-1)!.fields).toMatchObject({
      protocol: 'kafka',
      user: USER.username,
      remoteAddress: '127.0.0.1',
    })
  })

  it.each(['PLAIN', 'GSSAPI'])(
    'SEC-27: %s without TLS -> 33 with the list, and the end',
    async (mechanism) => {
      const socket = await KafkaSocket.open(address)
      expect(await socket.call(saslHandshakeApi, 1, { mechanism })).toEqual({
        errorCode: 33,
        mechanisms: ['SCRAM-SHA-256', 'SCRAM-SHA-512', 'OAUTHBEARER'],
      })
      await expect(socket.call(apiVersionsApi, 0, {})).rejects.toThrow(CLOSED)
    },
  )

  const BOTH = { 'sasl.enabled.mechanisms': 'PLAIN,SCRAM-SHA-256' }
  it.each([
    ['SASL_PLAINTEXT', BOTH, true],
    ['SASL_PLAINTEXT', {}, false],
    ['PLAINTEXT', BOTH, false],
    ['PLAINTEXT', { 'sasl.enabled.mechanisms': 'PLAIN' }, true],
  ])('PLAIN on a %s listener with %o -> logs in: %s', async (name, settings, isAllowed) => {
    const server = await nodes.start({
      login: 'required',
      'kafka.listener.port': '',
      'kafka.listeners': `${name}://127.0.0.1:0`,
      ...settings,
    })
    const client = createClient({ bootstrap: server.url, auth: { token: ofOperator } })
    await client.admin.users.create({ name: 'ada', password: USER.password })
    await client.close()
    const logIn = async (password: string): Promise<number> => {
      const socket = await KafkaSocket.open(server.kafka!)
      const { errorCode } = await socket.call(saslHandshakeApi, 1, { mechanism: 'PLAIN' })
      const authBytes = Buffer.from(`\0ada\0${password}`)
      return errorCode || (await socket.call(saslAuthenticateApi, 2, { authBytes })).errorCode
    }
    expect([await logIn(USER.password), await logIn('wrong')]).toEqual(isAllowed ? [0, 58] : [33, 33])
  })

  it('SEC-17: a request before a login, within one, or behind a refused one -> no answer', async () => {
    for (const steps of [0, 1, 2]) {
      const socket = await KafkaSocket.open(address)
      if (steps > 0) await socket.call(saslHandshakeApi, 1, { mechanism: 'OAUTHBEARER' })
      const refusal =
        steps > 1
          ? socket.call(saslAuthenticateApi, 1, { authBytes: Buffer.from(buildOAuthBearerMessage('x')) })
          : null
      await expect(topicsAt(socket)).rejects.toThrow(CLOSED)
      expect((await refusal)?.errorCode).toBe(steps > 1 ? 58 : undefined)
    }
  })

  it('SEC-17: no handshake, or two -> 34', async () => {
    const [none, two] = [await KafkaSocket.open(address), await KafkaSocket.open(address)]
    expect(await none.call(saslAuthenticateApi, 0, {})).toMatchObject({ errorCode: 34 })
    await two.call(saslHandshakeApi, 1, { mechanism: 'SCRAM-SHA-512' })
    expect(await two.call(saslHandshakeApi, 1, { mechanism: 'SCRAM-SHA-256' })).toMatchObject({
      errorCode: 34,
    })
  })

  it('a handshake with login=off -> 34 and the end, and the log names the setting', async () => {
    const socket = await KafkaSocket.open((await nodes.start()).kafka!)
    expect(await socket.call(saslHandshakeApi, 1, { mechanism: 'SCRAM-SHA-256' })).toEqual({
      errorCode: 34,
      mechanisms: [],
    })
    await socket.closed
    expect(nodes.log.named('login-refused').at(-1)!.fields['reason']).toContain('login=off')
  })

  it('SEC-01: a large request before the login -> the end at its size', async () => {
    const socket = await KafkaSocket.open(address)
    socket.socket.write(Uint8Array.of(0, 2, 0, 0))
    await socket.closed
    expect(nodes.log.named('kafka-connection-closed').at(-1)!.fields['reason']).toContain(
      'allowed before the login',
    )
  })

  it('a handshake of version 0 -> messages without a header', async () => {
    const socket = await KafkaSocket.open(address)
    await socket.call(saslHandshakeApi, 0, { mechanism: 'OAUTHBEARER' })
    const frame = Buffer.from(`size${buildOAuthBearerMessage(await ofOperator())}`)
    frame.writeInt32BE(frame.length - 4)
    socket.socket.write(frame)
    expect(await socket.nextFrame()).toHaveLength(0)
    expect(await topicsAt(socket)).toEqual(['news'])
  })

  it('SEC-28: a renewal -> a new lifetime for the same principal, and 58 for another', async () => {
    const other = await tokenOfNewUser('other')
    const socket = await KafkaSocket.open(address)
    expect((await show(socket, await ofOperator())).sessionLifetimeMs).toBeLessThanOrEqual(300_000)
    const later = await operatorToken(new Uint8Array(32), Date.now() + 3_600_000)
    expect((await show(socket, later)).sessionLifetimeMs).toBeGreaterThan(3_600_000)
    expect(await topicsAt(socket)).toEqual(['news'])
    expect(await show(socket, other)).toMatchObject({ errorCode: 58 })
    await socket.closed
  })

  it('SEC-28: the user is deleted -> the connection ends', async () => {
    const token = await tokenOfNewUser('leaver')
    const socket = await KafkaSocket.open(address)
    expect(await show(socket, token)).toMatchObject({ errorCode: 0 })
    await operator.admin.users.delete('leaver')
    await expect(topicsAt(socket)).rejects.toThrow(CLOSED)
  })

  it('SEC-28: a user changes his own password -> he gets the answer, and then the end', async () => {
    await operator.admin.users.create({ name: 'self', password: USER.password })
    const socket = await KafkaSocket.open(address)
    const scram = new ScramClient(nodes.environment.hashing, { user: 'self', password: USER.password })
    await socket.call(saslHandshakeApi, 1, { mechanism: scram.mechanism })
    await scram.prove(buildClientFirst('self', 'nonce'), async (message) => {
      const { authBytes } = await socket.call(saslAuthenticateApi, 1, { authBytes: Buffer.from(message) })
      return Buffer.from(authBytes).toString()
    })
    const bytes = new Uint8Array(32).fill(1)
    const upsertions = [{ name: 'self', mechanism: 1, iterations: 4_096, salt: bytes, saltedPassword: bytes }]
    expect((await socket.call(alterUserScramCredentialsApi, 0, { upsertions })).results).toMatchObject([
      { errorCode: 0 },
    ])
    await socket.closed
  })

  it('SEC-07, SEC-39: strangers -> they take no place of a client, and go at the deadline', async () => {
    const { clock: real, log } = nodes.environment
    const deadlines: (() => void)[] = []
    const clock: typeof real = {
      ...real,
      setTimer: (delayMs, callback) => {
        if (delayMs === HELLO_TIMEOUT_MS) deadlines.push(callback)
        return real.setTimer(delayMs === HELLO_TIMEOUT_MS ? 600_000 : delayMs, callback)
      },
    }
    const frameListeners = new TcpListenerFactory({ clock, log, connectionsMax: 10, peerConnectionsMin: 9 })
    const { kafka } = await nodes.start(
      { login: 'required' },
      { environment: { ...nodes.environment, clock, frameListeners } },
    )
    deadlines.length = 0
    const stranger = await KafkaSocket.open(kafka!)
    await stranger.call(saslHandshakeApi, 1, { mechanism: 'SCRAM-SHA-256' })
    const member = await KafkaSocket.open(kafka!)
    expect(await show(member, await ofOperator())).toMatchObject({ errorCode: 0 })
    await expect(show(await KafkaSocket.open(kafka!), await ofOperator())).rejects.toThrow(CLOSED)
    for (const pass of deadlines.splice(0)) pass()
    await stranger.closed
    expect(await topicsAt(member)).toEqual([])
  })

  it('SEC-32: optional logins -> an anonymous connection is served, and stays anonymous', async () => {
    const socket = await KafkaSocket.open((await nodes.start({ login: 'optional' })).kafka!)
    expect(await topicsAt(socket)).toEqual([])
    expect(await socket.call(saslHandshakeApi, 1, { mechanism: 'OAUTHBEARER' })).toMatchObject({
      errorCode: 34,
    })
  })
})

import { afterEach, describe, expect, it, vi } from 'vitest'
import { fromBase64 } from '../../../src/base/bytes.ts'
import { createClient } from '../../../src/client/browser.ts'
import { ScramClient } from '../../../src/client/common/scram-client.ts'
import {
  buildClientFirst,
  readClientFirst,
  readServerFirst,
} from '../../../src/core/security/sasl-messages.ts'
import { keysFromPassword } from '../../../src/io/net/scram-keys.ts'
import { createNodeHashing } from '../../../src/io/platform/node/node-crypto.ts'
import { createWebHashing } from '../../../src/io/platform/web/web-platform.ts'
import { VltavaError } from '../../../src/model/errors.ts'
import { PBKDF2_QUEUE_MAX } from '../../../src/model/limits.ts'
import { PasswordVerifier } from '../../../src/security/authentication/password-verifier.ts'
import { SECRET } from '../../io/net/test-node.ts'
import { LoginRig } from './login-rig.ts'

const REFUSED = { code: 'SASL_AUTHENTICATION_FAILED' }
const UNAVAILABLE = { code: 'LOGIN_UNAVAILABLE', retriable: true }

// The example of RFC 7677, section 3.
const [OF_CLIENT, OF_SERVER, SALT] = [
  'rOprNGfwEbeRWgbNEkqO',
  '%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0',
  'W22ZaJ0SNY7soEsUEjb6gQ==',
]
const FIRST = `n,,n=user,r=${OF_CLIENT}`
const CHALLENGE = `r=${OF_CLIENT}${OF_SERVER},s=${SALT},i=4096`
const FINAL = `c=biws,r=${OF_CLIENT}${OF_SERVER},p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=`
const SIGNATURE = 'v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4='
const PENCIL = { user: 'user', password: 'pencil', salt: fromBase64(SALT), iterations: 4_096 }

async function sentFor(answers: readonly string[], hashing = createNodeHashing()): Promise<string[]> {
  const sent: string[] = []
  await new ScramClient(hashing, PENCIL).prove(buildClientFirst('user', OF_CLIENT), (message) =>
    Promise.resolve(answers[sent.push(message) - 1]!),
  )
  return sent
}

describe('the client of SCRAM', () => {
  afterEach(() => vi.unstubAllGlobals())

  it('the example of RFC 7677 -> its messages, in Node and in a browser', async () => {
    for (const hashing of [createNodeHashing(), createWebHashing()!])
      expect(await sentFor([CHALLENGE, SIGNATURE], hashing)).toEqual([FIRST, FINAL])
  })

  it('SHA-512 and a password beyond ASCII -> the same keys in Node and in a browser', async () => {
    const [node, web] = await Promise.all(
      [createNodeHashing(), createWebHashing()!].map((hashing) =>
        keysFromPassword(hashing, 'SHA-512', { ...PENCIL, password: 'tužka 🖉' }),
      ),
    )
    expect([...web!.storedKey]).toEqual([...node!.storedKey])
  })

  it.each([
    ['too few iterations', CHALLENGE.replace('4096', '4095'), '4096 to 16384'],
    ['too many iterations', CHALLENGE.replace('4096', '2147483648'), '4096 to 16384'],
    ['another nonce', CHALLENGE.replace('rOpr', 'xxxx'), 'another login'],
    ['no nonce of its own', CHALLENGE.replace(OF_SERVER, ''), 'another login'],
    ['no challenge', '', 'no challenge'],
    ['a recorded signature', CHALLENGE.replace('hvYD', 'xxxx'), 'without knowing it'],
  ])('SEC-27: a server with %s -> refused', async (_, challenge, text) => {
    await expect(sentFor([challenge, SIGNATURE])).rejects.toThrow(text)
  })

  it('SEC-36: a bad option auth -> an error without its value', () => {
    const password = 'hunter2'
    for (const auth of [
      password,
      { username: 'a', password },
      { user: 'a', password, token: 'b' },
      { user: 'a', password, mechanism: 'PLAIN' },
      { token: '' },
    ]) {
      expect(() => createClient({ bootstrap: 'a:1', auth: auth as never })).toThrow(
        /^(?!.*hunter2).*option "auth" must be/,
      )
    }
  })

  it('a page without crypto.subtle -> a password is told the remedy, and a token is taken', async () => {
    vi.stubGlobal('crypto', {})
    vi.stubGlobal('WebSocket', vi.fn())
    expect(() => createClient({ bootstrap: 'a:1', auth: { user: 'a', password: 'b' } })).toThrow('over https')
    await createClient({ bootstrap: 'a:1', auth: { token: 't' } }).close()
  })
})

describe('passwords at a node', () => {
  it('the example of RFC 7677 -> its messages', async () => {
    const rig = new LoginRig()
    const { environment, metadata } = rig
    rig.store('user', {
      mechanism: 'SCRAM-SHA-256',
      ...PENCIL,
      ...(await keysFromPassword(environment.hashing, 'SHA-256', PENCIL)),
    })
    const passwords = new PasswordVerifier({
      environment,
      metadata,
      secret: SECRET,
      catchUp: () => Promise.resolve(),
    })
    const step = passwords.startScramExchange('SCRAM-SHA-256', readClientFirst(FIRST), OF_SERVER)
    expect(step.reply).toBe(CHALLENGE)
    expect('next' in step && (await step.next(FINAL))).toMatchObject({
      reply: SIGNATURE,
      grant: { login: { principal: 'User:user' } },
    })
  })

  it('the examples of RFC 4616 -> tim gets in over TLS only, and Kurt cannot act as Ursel', async () => {
    const rig = await new LoginRig().withUser('tim', 'tanstaaftanstaaf', 'SCRAM-SHA-512')
    expect(await rig.session().handleSaslMessage('PLAIN', '\0tim\0tanstaaftanstaaf')).toMatchObject({
      isComplete: true,
    })
    await expect(rig.plain('tim', 'tanstaaftanstaaf', rig.session(null))).rejects.toThrow('PLAIN needs TLS')
    await expect(rig.session().handleSaslMessage('PLAIN', 'Ursel\0Kurt\0xipj3plmq')).rejects.toThrow(
      'act as another',
    )
  })

  it.each(['scram', 'plain'] as const)(
    'SEC-26: %s of an unknown user -> the work, time and answer of a wrong password',
    async (way) => {
      const observed = async (user: string): Promise<object> => {
        const rig = await new LoginRig().withUser()
        const { hashing, mac } = rig.environment
        const spies = [
          vi.spyOn(hashing, 'digest'),
          vi.spyOn(hashing, 'hmac'),
          vi.spyOn(mac, 'hmacSha256'),
          vi.spyOn(mac, 'equal'),
        ]
        const stretch = vi.spyOn(hashing, 'stretch')
        const error = await rig.done(rig[way](user, 'wrong')).catch((thrown: VltavaError) => thrown.toJSON())
        // The comparison in constant time is the one in use.
        expect(spies.at(-1)).toHaveBeenCalledTimes(2)
        const stretches = stretch.mock.calls.map(([hash, , { salt, iterations }]) => [
          hash,
          salt.length,
          iterations,
        ])
        return {
          ...error,
          stretches,
          calls: spies.map(({ mock }) => mock.calls.length),
          atMs: rig.clock.monotonicMs(),
        }
      }
      expect(await observed('nobody')).toEqual({ ...(await observed('alice')), ...REFUSED })
    },
  )

  it('SEC-37: an unknown user -> a salt of its own, the same at every node', async () => {
    const saltOf = async (user: string): Promise<Uint8Array> => {
      const { message } = await (await new LoginRig().withUser())
        .session()
        .handleSaslMessage('SCRAM-SHA-256', `n,,n=${user},r=x`)
      return readServerFirst(message, 'x').salt
    }
    expect(await saltOf('bob')).toEqual(await saltOf('bob'))
    expect(await saltOf('bob')).not.toEqual(await saltOf('eve'))
  })

  it('SEC-27: a recorded exchange, a changed header or a longer proof -> refused', async () => {
    const rig = await new LoginRig().withUser()
    const recorded: string[] = []
    await rig.scram('alice', 'right', (message) => recorded[recorded.push(message) - 1]!)
    await expect(rig.scram('alice', 'right', () => recorded.shift()!)).rejects.toThrow('another login')
    await expect(rig.scram('alice', 'right', (message) => message.replace('n,,', 'y,,'))).rejects.toThrow(
      'another login',
    )
    await expect(
      rig.done(rig.scram('alice', 'right', (message) => message.replace(/=$/, 'A'))),
    ).rejects.toMatchObject(REFUSED)
  })

  it('SEC-36: messages of another form -> refused and counted, and nothing quotes them', async () => {
    const rig = await new LoginRig().withUser()
    const messages = [
      '',
      'hunter2',
      '\0hunter2\0',
      'p=tls-unique,,n=hunter2,r=x',
      'n,,m=x,n=hunter2,r=x',
      'n,,n=hunter2=,r=x',
      `n,,n=${'hunter2'.repeat(9_000)}`,
    ]
    for (const message of messages) {
      for (const mechanism of ['SCRAM-SHA-256', 'PLAIN', 'OAUTHBEARER'])
        await expect(rig.session().handleSaslMessage(mechanism, message)).rejects.toThrow(
          /^This is no (?!.*hunter2)/,
        )
    }
    expect(rig.audit.failedLoginCount).toBe(3 * messages.length)
    expect(JSON.stringify(rig.log.events)).not.toContain('hunter2')
  })

  it('SEC-17, SEC-27: two logins at once, a change of mechanism, or one that is switched off -> refused', async () => {
    const rig = await new LoginRig({ mechanisms: ['SCRAM-SHA-512', 'PLAIN'] }).withUser()
    const [hasty, fickle] = [rig.session(), rig.session()]
    await expect(
      Promise.all([rig.plain('alice', 'wrong', hasty), rig.plain('alice', 'right', hasty)]),
    ).rejects.toThrow('in progress')
    await fickle.handleSaslMessage('SCRAM-SHA-512', FIRST)
    await expect(rig.plain('alice', 'right', fickle)).rejects.toThrow('in progress')
    await expect(rig.scram('alice', 'right')).rejects.toThrow('can use SCRAM-SHA-512, PLAIN')
  })

  it('SEC-28: a new password between the two steps -> the old one does not get in', async () => {
    const rig = await new LoginRig().withUser()
    const login = rig.scram('alice', 'right', async (message) => {
      if (message.startsWith('c=')) await rig.withUser('alice', 'new')
      return message
    })
    await expect(login).rejects.toMatchObject(UNAVAILABLE)
  })

  it('more passwords than may wait -> SERVER_BUSY, and one thread works', async () => {
    const rig = await new LoginRig().withUser()
    const stretch = vi.spyOn(rig.environment.hashing, 'stretch').mockReturnValue(new Promise(() => {}))
    const logins = Array.from({ length: PBKDF2_QUEUE_MAX + 2 }, () => rig.plain('alice', 'right'))
    await expect(logins.at(-1)).rejects.toMatchObject({ code: 'SERVER_BUSY' })
    expect(stretch).toHaveBeenCalledOnce()
  })
})

describe('a node that lags', () => {
  it.each([
    ['no controller', () => Promise.reject(new VltavaError('REQUEST_TIMED_OUT'))],
    ['metadata that does not come', () => Promise.resolve(9)],
  ])('SEC-38: %s -> a known password gets in, and no other is refused for good', async (_, askCommitted) => {
    const rig = new LoginRig({ fetchCommitOffset: askCommitted })
    await expect(rig.scram('alice', 'right')).rejects.toMatchObject(UNAVAILABLE)
    await (await rig.withUser()).scram('alice', 'right')
    await expect(rig.done(rig.scram('alice', 'new'))).rejects.toMatchObject(UNAVAILABLE)
  })

  it('SEC-38: the user arrives late -> the next try gets in, and all refusals share one question', async () => {
    const askCommitted = vi.fn((): Promise<number> => {
      rig.clock.setTimer(500, () => void rig.withUser('bob'))
      return Promise.resolve(rig.metadata.image!.metadataOffset + 1)
    })
    const rig: LoginRig = await new LoginRig({ fetchCommitOffset: askCommitted }).withUser()
    const tries = Promise.allSettled([rig.scram('bob', 'right'), rig.scram('eve', 'right')])
    expect(await rig.done(tries)).toMatchObject([{ reason: UNAVAILABLE }, { reason: REFUSED }])
    expect(askCommitted).toHaveBeenCalledOnce()
    await rig.scram('bob', 'right')
  })
})

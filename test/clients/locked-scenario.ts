// The steps against a broker that needs TLS, a login and a rule. The user has only the rules of kafka-acls --producer --consumer.
import assert from 'node:assert/strict'
import { parseAcls } from '../../src/cli/security/acl.ts'
import { aclKey } from '../../src/model/acls.ts'
import type { SaslLogin } from './driver.ts'
import { keyedRecords } from './records.ts'
import { groupOf, type Run, startMembers } from './scenario.ts'
import { PARTITIONS, TOPIC } from './testbed.ts'

const MECHANISMS = ['PLAIN', 'SCRAM-SHA-256', 'SCRAM-SHA-512', 'OAUTHBEARER'] as const
const ADMIN: SaslLogin = { mechanism: 'SCRAM-SHA-256', user: 'admin', secret: 'password-of-admin' }
const SHOP: SaslLogin = { mechanism: 'SCRAM-SHA-512', user: 'shop', secret: 'password-of-shop' }
const RECORDS = 60

export function lockedStepsOf(run: Run): Readonly<Record<string, () => Promise<void>>> {
  const { refusals } = run.client
  return {
    login: () => logIn(run),
    ...(run.driver.revoke && { 'manage access': () => revoke(run) }),
    ...(refusals && { refusals: () => refuse(run, refusals) }),
  }
}

async function grant({ testbed: { admin }, driver }: Run, group: string): Promise<void> {
  const rules = parseAcls({
    allowPrincipal: [SHOP.user],
    producer: true,
    consumer: true,
    topic: [TOPIC],
    group: [group],
  })
  if (driver.grant === undefined) {
    await admin.users.create({ name: SHOP.user, password: SHOP.secret })
    await admin.acls.add(rules)
    return
  }
  await admin.users.create({ name: ADMIN.user, password: ADMIN.secret })
  await driver.login(ADMIN)
  await driver.grant(SHOP.user, SHOP.secret, group)
  assert.deepEqual(new Set((await admin.acls.list()).map(aclKey)), new Set(rules.map(aclKey)))
  assert.deepEqual(await admin.quotas.describe(), [
    { entity: { user: SHOP.user, clientId: null, ip: null }, values: { producer_byte_rate: 1_000_000 } },
  ])
}

async function tokenOf({ testbed }: Run, group: string): Promise<string> {
  const client = testbed.clientOf({ user: SHOP.user, password: SHOP.secret })
  const scopes = [
    { resource: 'topic', name: TOPIC, access: 'write' },
    { resource: 'topic', name: TOPIC, access: 'read' },
    { resource: 'group', name: group, access: 'read' },
  ] as const
  try {
    return (await client.admin.tokens.create({ scopes })).token
  } finally {
    await client.close()
  }
}

/** Writes with each mechanism, and reads in a group with the last one. */
async function logIn(run: Run): Promise<void> {
  const { testbed, client, driver } = run
  const { mechanisms = MECHANISMS } = client
  const protocol = client.protocols.at(-1)!
  const group = groupOf(protocol)
  await testbed.admin.createTopic({ name: TOPIC, partitions: PARTITIONS })
  await grant(run, group)
  for (const mechanism of mechanisms) {
    const secret = mechanism === 'OAUTHBEARER' ? await tokenOf(run, group) : SHOP.secret
    await driver.login({ ...SHOP, mechanism, secret })
    await driver.produce('none', keyedRecords(mechanism, RECORDS))
  }
  await testbed.read()
  assert.equal(testbed.log.flat().length, mechanisms.length * RECORDS)
  await (await startMembers(run, { protocol, count: 1, from: 0 })).whenRead()
  await testbed.until('the member has committed', async () =>
    (await testbed.admin.groups.describe(group)).partitions.some(({ position }) => (position ?? 0) > 0),
  )
  await driver.leave()
}

async function revoke({ testbed: { admin }, client, driver }: Run): Promise<void> {
  await driver.login(ADMIN)
  await driver.revoke!(SHOP.user, groupOf(client.protocols.at(-1)!))
  const users = (await admin.users.list()).map(({ name }) => name)
  assert.deepEqual([users, await admin.acls.list(), await admin.quotas.describe()], [[ADMIN.user], [], []])
}

async function refuse(
  { testbed, driver }: Run,
  [ofPassword, ofRule]: readonly [RegExp, RegExp],
): Promise<void> {
  await testbed.admin.acls.remove({ principal: `User:${SHOP.user}`, operation: 'write' })
  for (const [secret, words] of [
    ['wrong', ofPassword],
    [SHOP.secret, ofRule],
  ] as const) {
    await driver.login({ ...SHOP, secret })
    // After a fatal error kcat ends now with 0, now with 1. So its words and the log decide.
    await Promise.allSettled([driver.produce('none', keyedRecords('refused', 1))])
    assert.match(testbed.programs.said.join('\n'), words)
  }
  await testbed.read()
  assert.ok(!testbed.log.flat().some(({ value }) => value?.startsWith('refused')))
}

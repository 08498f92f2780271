// Each case gives a user a few ACLs, and lists the actions that each view then offers.
import type { Page } from 'playwright-core'
import { afterAll, beforeAll, expect, it } from 'vitest'
import type { Admin } from '../../src/client/node.ts'
import type { Acl } from '../../src/model/acls.ts'
import { topicProgressGroup } from '../../src/model/queues/dead-letter-format.ts'
import type { TestCluster } from '../../src/testing/index.ts'
import { letter } from '../client/dead-letters/letters.ts'
import { consoleUrl } from './chromium.ts'
import { describeInChromium, expectSoon, startConsoleCluster } from './harness.ts'
import { button, logIn, shows } from './steps.ts'

const PASSWORD = 'a long password'
const ACTION =
  /^(Create|Add|Change|Empty|Delete|Produce|Send|Replay|Show and replay|Move|Remove|Cordon|Drain|Set password)/

/** Each view with a text that shows that it has loaded, whatever the user may do. */
const VIEWS = {
  '/topics': 'With transactions or compaction',
  '/topics/orders/records?record=0-0': 'Copy as JSON line',
  '/topics/orders/records?record=0-1': 'Copy as JSON line',
  '/topics/orders/partitions': 'Each broker moves at most',
  '/topics/orders/settings': 'retention.bytes',
  '/topics/state/partitions': 'Each broker moves at most',
  '/brokers/1': 'Maintenance',
  '/brokers/1/settings?q=log.retention': 'log.retention.ms',
  '/brokers/settings?q=log.retention.ms': 'The default of the topic config',
  '/backups': 'This cluster has no backups',
  '/access/users': '1 user',
  '/access/acls': /\d+ ACLs/,
  '/access/quotas': 'No quotas yet',
} as const

type Grant = Pick<Acl, 'operation' | 'resource'> & { readonly name?: string }
type Offers = Partial<Record<keyof typeof VIEWS, readonly string[]>>

const onTopics = (operation: Acl['operation']): Grant => ({ operation, resource: 'topic', name: '*' })
const onCluster = (operation: Acl['operation']): Grant => ({ operation, resource: 'cluster' })
const onTopicPages = (...actions: string[]): Offers =>
  Object.fromEntries(
    Object.keys(VIEWS)
      .filter((view) => view.startsWith('/topics/'))
      .map((view) => [view, actions]),
  )

const VIEWER = [
  onTopics('read'),
  onTopics('describe-configs'),
  onCluster('describe'),
  onCluster('describe-configs'),
]

async function offers(page: Page): Promise<readonly string[]> {
  const texts = await page.locator('main :is(button:enabled, a)').allTextContents()
  return [...new Set(texts.filter((text) => ACTION.test(text)))]
}

describeInChromium('console: the actions that ACLs allow', (open) => {
  let cluster: TestCluster
  let admin: Admin
  beforeAll(async () => {
    cluster = await startConsoleCluster({
      brokers: 1,
      settings: { login: 'required', authorizer: 'on', 'super.users': 'User:root' },
    })
    const client = cluster.client()
    admin = client.admin
    await admin.users.create({ name: 'ana', password: PASSWORD })
    await admin.createTopic({ name: 'orders' })
    await admin.createTopic({ name: 'state', configs: { 'cleanup.policy': 'compact' } })
    await admin.brokers.alterConfigs({ broker: null, set: { 'follower.replication.throttled.rate': '1MiB' } })
    const producer = client.producer()
    await producer.send({ topic: 'orders', value: 'x' })
    await producer.send({ ...letter('a'), topic: 'orders' })
  })
  afterAll(() => cluster?.stop())

  async function openAs(grants: readonly Grant[]): Promise<Page> {
    await admin.acls.remove({ principal: 'User:ana' })
    await admin.acls.add(grants.map((grant) => ({ ...grant, principal: 'User:ana' })))
    const page = await open(consoleUrl(cluster, '/topics'))
    await logIn(page, 'ana', PASSWORD)
    await button(page, 'Log out').waitFor()
    return page
  }

  it.each<[string, readonly Grant[], Offers]>([
    ['may only look', [], {}],
    [
      'may write, replay, and alter configs',
      [
        onTopics('write'),
        onTopics('alter-configs'),
        onCluster('alter-configs'),
        { operation: 'read', resource: 'group', name: '*' },
        { operation: 'write', resource: 'transactional-id', name: topicProgressGroup('orders') },
      ],
      {
        '/topics/orders/records?record=0-0': ['Produce…', 'Show and replay them', 'Send again…'],
        '/topics/orders/records?record=0-1': ['Produce…', 'Show and replay them', 'Replay…'],
        '/topics/orders/partitions': ['Remove the limit'],
        '/topics/orders/settings': ['Change'],
        '/topics/state/partitions': ['Remove the limit'],
        '/brokers/1': ['Remove the limit'],
        '/brokers/1/settings?q=log.retention': ['Remove the limit', 'Change'],
        '/brokers/settings?q=log.retention.ms': ['Change'],
        '/access/quotas': ['Add quota'],
      },
    ],
    [
      'may create, alter and delete topics',
      [onTopics('create'), onTopics('alter'), onTopics('delete')],
      {
        '/topics': ['Create topic'],
        ...onTopicPages('Add partitions', 'Empty', 'Delete'),
        '/topics/state/partitions': ['Add partitions', 'Delete'],
      },
    ],
    [
      'may alter the cluster',
      [onCluster('alter')],
      {
        ...onTopicPages('Change replicas'),
        '/topics/orders/partitions': ['Change replicas', 'Move'],
        '/topics/state/partitions': ['Change replicas', 'Move'],
        '/brokers/1': ['Cordon'],
        '/brokers/1/settings?q=log.retention': ['Cordon'],
        '/backups': ['Create backup'],
        '/access/users': ['Create user', 'Set password', 'Delete'],
        '/access/acls': ['Add ACLs', 'Change', 'Delete'],
      },
    ],
  ])('a user who %s -> each view offers just that', async (_, grants, expected) => {
    const page = await openAs([...VIEWER, ...grants])
    for (const [view, loaded] of Object.entries(VIEWS)) {
      await page.goto(consoleUrl(cluster, view))
      await shows(page, loaded)
      await expectSoon(async () => [view, await offers(page)]).toEqual([
        view,
        expected[view as keyof Offers] ?? [],
      ])
    }
  })

  it("a topic default on one broker's page -> no Change, since it holds for all brokers", async () => {
    const page = await openAs([onCluster('alter-configs')])
    await page.goto(consoleUrl(cluster, '/brokers/1/settings?q=log.retention'))
    await button(page, 'Change log.retention.check.interval.ms').waitFor()
    expect(await button(page, 'Change log.retention.ms').count()).toBe(0)
  })

  it('no ACL on the cluster -> no tab of Access, and the backups say what is missing', async () => {
    const page = await openAs([onTopics('read')])
    await page.goto(consoleUrl(cluster, '/access'))
    await shows(page, 'You may not see this list')
    expect(await page.getByRole('main').getByRole('link').count()).toBe(0)
    await page.goto(consoleUrl(cluster, '/backups'))
    await shows(page, 'You may not see the backups')
  })
})

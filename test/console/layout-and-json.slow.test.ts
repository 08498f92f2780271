// These tests share one browser and one broker, whose names are as long as they may be.
import type { Page } from 'playwright-core'
import { afterAll, beforeAll, expect, it } from 'vitest'
import type { Client } from '../../src/client/node.ts'
import type { TestCluster } from '../../src/testing/index.ts'
import { letter, sendAll } from '../client/dead-letters/letters.ts'
import { consoleUrl } from './chromium.ts'
import { cellsOf, describeInChromium, expectSoon, startConsoleCluster } from './harness.ts'

const TOPIC = 't'.repeat(200)
const GROUP = 'g'.repeat(200)
const USER = 'u'.repeat(100)
const WORD = 'w'.repeat(400)
const MARKUP = '<img src=x>'
const ORDER = `{"id":9007199254740993,"items":[{"name":"${MARKUP}\u202e"},null],"note":"${WORD}"}`

/** The elements that reach beyond the screen, or that scroll sideways. */
const OVERFLOWING = `[...document.querySelectorAll('html, .table, dialog, pre, main :is(td, button, a, h1)')]
  .filter((one) => one.getBoundingClientRect().right > 360.5 || (one.matches('html, .table, dialog, pre') && one.scrollWidth > one.clientWidth))
  .map((one) => one.outerHTML.slice(0, 120))`

const jsonLines = async (page: Page): Promise<string[]> =>
  (await page.locator('pre.json > span').allTextContents()).map((line) => line.trim().slice(0, 40))

describeInChromium('console: layout, JSON and the activity of a topic', (open) => {
  let cluster: TestCluster
  let client: Client

  beforeAll(async () => {
    cluster = await startConsoleCluster({ brokers: 1 })
    client = cluster.client()
    for (const name of [TOPIC, 'dlq.long', 'huge', 'orders']) await client.admin.createTopic({ name })
    const thrown = new TypeError(MARKUP + WORD, { cause: new Error('refused') })
    await sendAll(client, [
      { topic: TOPIC, key: WORD, value: ORDER, headers: [{ key: WORD, value: WORD }] },
      letter(ORDER, {
        deadLetterTopic: 'dlq.long',
        key: WORD,
        source: { topic: TOPIC, group: GROUP },
        thrown,
      }),
      { topic: 'huge', value: `{"deep":${'['.repeat(1e5)}${']'.repeat(1e5)},"wide":[${'1,'.repeat(3e5)}1]}` },
      ...['a', 'b', 'c'].map((value) => ({ topic: 'orders', value })),
    ])
    await client.admin.groups.reset({ group: GROUP, topics: [TOPIC], to: 'beginning' })
    await client.admin.groups.reset({ group: 'billing', topics: [TOPIC, 'orders'], to: 'beginning' })
    await client.admin.users.create({ name: USER, password: 'a long password' })
    await client.admin.acls.add({
      principal: `User:${USER}`,
      operation: 'read',
      resource: 'topic',
      name: TOPIC,
    })
    await client.admin.quotas.set({ user: USER }, { producer_byte_rate: 1_000_000 })
  })
  afterAll(() => cluster?.stop())

  it('every page and its dialogs at 360 px, with long names -> nothing overflows, and no sentinel shows', async () => {
    const page = await open(consoleUrl(cluster), { viewport: { width: 360, height: 700 } })
    const pages: readonly (readonly [view: string, table: string, ...buttons: string[]])[] = [
      ['/', 'Events'],
      ['/topics', 'Topics', 'Create topic'],
      [`/topics/${TOPIC}/records`, 'Records', 'Open the record', 'Produce…', 'Add partitions', 'Delete'],
      [`/topics/${TOPIC}/activity`, 'Consumer groups'],
      [`/topics/${TOPIC}/partitions`, 'Partitions', 'Move partition 0'],
      [`/topics/${TOPIC}/settings`, 'Settings', 'Change flush.ms', 'Change retention.bytes'],
      ['/topics/dlq.long/records', 'Records', 'Open the record'],
      ['/topics/dlq.long/dead-letters', 'Dead letters', 'Replay…'],
      ['/groups', 'Groups'],
      [`/groups/${GROUP}`, 'Partitions', 'Reset positions…'],
      ['/brokers', 'Brokers'],
      ['/brokers/settings', 'Settings', 'Change leader.replication.throttled.rate'],
      ['/brokers/1/partitions', 'Partitions'],
      ['/brokers/1/settings', 'Settings'],
      ['/access/users', 'Users', 'Create user'],
      ['/access/acls', 'ACLs', 'Add ACLs'],
      ['/access/quotas', 'Quotas', 'Add quota'],
    ]
    const expectFit = async (where: string): Promise<void> => {
      expect.soft(await page.evaluate(OVERFLOWING), where).toEqual([])
      const fields = "[...document.querySelectorAll('input')].map((input) => input.value).join(' ')"
      // The gzip level -1 is zlib's name for its default level, not "no limit".
      const values = 'tr:not(:has-text("compression.gzip.level")) [data-label="Value"], dialog'
      const shown = await page.locator(values).allTextContents()
      const text = `${shown.join(' ')} ${await page.evaluate<string>(fields)}`
      if (where.includes('settings')) expect.soft(text, where).not.toMatch(/9007199254740991|2147483647|-1\b/)
    }
    for (const [view, table, ...buttons] of pages) {
      await page.goto(consoleUrl(cluster, view))
      await page.locator(`table[aria-label="${table}"] tbody tr`).first().waitFor()
      await expectFit(view)
      for (const name of buttons) {
        await page.getByRole('button', { name, exact: true }).or(page.getByTitle(name)).click()
        await page.locator(name.startsWith('Reset') ? 'dialog table' : 'dialog').waitFor()
        await expectFit(`${view}: ${name}`)
        await page.keyboard.press('Escape')
      }
    }
  })

  it('a JSON value -> coloured, most of its row, exact, and folded with the keyboard', async () => {
    const page = await open(consoleUrl(cluster, `/topics/${TOPIC}/records`))
    const cell = page.locator('tbody td').last()
    await expectSoon(() => cell.locator('.json-number').textContent()).toBe('9007199254740993')
    const [value, row] = [await cell.boundingBox(), await page.locator('tbody tr').boundingBox()]
    expect(value!.width / row!.width).toBeGreaterThan(0.55)
    await cell.click()
    await expectSoon(() => jsonLines(page)).toContain(`"name": "${MARKUP}\\u202e"`)
    expect(await page.locator('main img').count()).toBe(0)
    await page.getByRole('button', { name: 'Object' }).first().focus()
    await page.keyboard.press('ArrowDown')
    await page.keyboard.press('ArrowLeft')
    await expectSoon(async () => (await jsonLines(page)).slice(1, 3)).toEqual([
      '"id": 9007199254740993,',
      '"items": […], 2 entries',
    ])
    await page.getByRole('button', { name: '"items"', expanded: false }).press('Enter')
    await expectSoon(() => jsonLines(page)).toHaveLength(10)
    await page.keyboard.press('Tab')
    expect(await page.locator(':focus').textContent()).toBe('Fold all')
  })

  it('a huge and deep value -> a page of lines at a time; folded, all of its fields', async () => {
    const page = await open(consoleUrl(cluster, '/topics/huge/records?record=0-0'))
    const lines = page.locator('pre.json > span')
    await expectSoon(() => lines.count()).toBe(1_000)
    await page.getByText('Show more lines').click()
    await expectSoon(() => lines.count()).toBe(2_000)
    await page.getByText('Fold all').click()
    await expectSoon(() => jsonLines(page)).toEqual([
      '{',
      '"deep": […], 1 entry',
      '"wide": […] 300,001 entries',
      '}',
    ])
  })

  it.each(['records', 'dead-letters'])('a dead letter in the tab %s -> its error in its row', async (tab) => {
    const page = await open(consoleUrl(cluster, `/topics/dlq.long/${tab}`))
    await expectSoon(() => page.locator('tbody tr').textContent()).toMatch(
      /TypeError: <img src=x>w+…Caused by .*refused/,
    )
    expect(await page.locator('.table').evaluate((one) => one.scrollWidth > one.clientWidth)).toBe(false)
  })

  it('a topic -> its traffic, and its groups with their lag on this topic', async () => {
    const page = await open(consoleUrl(cluster, '/topics/orders'))
    await page.getByRole('link', { name: 'Activity' }).click()
    await expectSoon(() => cellsOf(page.getByRole('table', { name: 'Consumer groups' }))).toEqual([
      ['billing', 'stopped', '3', expect.any(String), '0', 'empty'],
    ])
    const producer = client.producer()
    await expectSoon(async () => {
      await producer.send({ topic: 'orders', value: 'x' })
      return page.getByRole('region', { name: 'Bytes per second' }).textContent()
    }).toMatch(/In [1-9]/)
    await page.getByRole('link', { name: 'billing' }).click()
    await page.getByRole('heading', { name: 'billing' }).waitFor()
  })
})

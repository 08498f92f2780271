// These views share a file, and so one browser and one cluster.
import { readFileSync } from 'node:fs'
import type { Locator, Page } from 'playwright-core'
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { type Client, type ProducerRecord, text } from '../../src/client/node.ts'
import type { TestCluster } from '../../src/testing/index.ts'
import { DLQ, letter, RETRY, recordsOf, valuesOf } from '../client/dead-letters/letters.ts'
import { consoleUrl } from './chromium.ts'
import { cellsOf, describeInChromium, expectSoon, startConsoleCluster } from './harness.ts'

/** 12:00 in Tokyo. */
const BASE_MS = Date.parse('2024-05-01T03:00Z')
const MARKUP = '<img src=x>'

const button = (place: Page | Locator, name: string): Locator =>
  place.getByRole('button', { name, exact: true })
const field = (place: Page | Locator, name: string): Locator => place.getByLabel(name, { exact: true })
const shows = (page: Page, text: string): Promise<void> =>
  expectSoon(() => page.locator('main').textContent()).toContain(text)
const column = async (page: Page, table: string, at: number): Promise<string[]> =>
  (await cellsOf(page.locator(`table[aria-label="${table}"]`))).map((cells) => cells[at]!)
const keys = (page: Page) => expectSoon(() => column(page, 'Records', 3))
const newest = (length: number): string[] => Array.from({ length }, (_, i) => `order-${149 - i}`)

describeInChromium('console: records and groups', (open) => {
  let cluster: TestCluster
  let client: Client
  const send = async (records: readonly ProducerRecord[]): Promise<void> => {
    const producer = client.producer({ compression: 'lz4' })
    await Promise.all(records.map((record) => producer.send(record)))
    await producer.close()
  }
  const positions = async (group: string) =>
    (await client.admin.groups.describe(group)).partitions.map(({ position }) => position)

  beforeAll(async () => {
    cluster = await startConsoleCluster({ brokers: 3 })
    client = cluster.client()
    await client.admin.createTopic({ name: 'orders', partitions: 3, configs: { 'retention.ms': '-1' } })
    await send(
      Array.from({ length: 150 }, (_, n) => ({
        topic: 'orders',
        partition: n % 3,
        timestampMs: BASE_MS + n * 1_000,
        key: `order-${n}`,
        value: `{"id":${2n ** 53n + BigInt(n)},"note":"${MARKUP}"}`,
        headers: [{ key: 'trace', value: `t${n}` }],
      })),
    )
  })
  afterAll(() => cluster?.stop())

  it('a first visit: a key and Enter -> the record, exact and as text, with a link to share', async () => {
    const page = await open(consoleUrl(cluster, '/topics'), {
      permissions: ['clipboard-read', 'clipboard-write'],
    })
    await page.getByRole('link', { name: 'orders' }).click()
    await keys(page).toEqual(newest(100))
    await button(page, 'Load more').click()
    await keys(page).toEqual(newest(150))
    await field(page, 'Key').fill('order-1')
    await page.keyboard.press('Enter')
    await keys(page).toEqual(['order-1'])
    await shows(page, '150 of 150 offsets searched')
    await button(page, '2024-05-01 03:00:01.000').press('Enter')
    await shows(page, `"id": 9007199254740993,\n  "note": "${MARKUP}"`)
    expect(await page.locator('main img').count()).toBe(0)
    await button(field(page, 'Value'), 'Hex').click()
    await shows(page, '7b 22 69 64')
    await button(page, 'Copy link').click()
    await shows(page, 'Copied')
    await page.goto(await page.evaluate<string>('navigator.clipboard.readText()'))
    await page.reload()
    await shows(page, '"id": 9007199254740993')
  })

  it('an indexed topic: created, then searched by key -> the latest value with its version, and the history', async () => {
    const page = await open(consoleUrl(cluster, '/topics'))
    await button(page, 'Create topic').click()
    await field(page, 'Name').fill('accounts')
    await page.locator('[name=partitions]').fill('3')
    await page.getByLabel('Key index').check()
    await button(page, 'Create').click()
    await shows(page, 'cannot get more partitions')
    onTestFinished(() => client.admin.deleteTopic('accounts'))
    expect(await button(page, 'Add partitions').isDisabled()).toBe(true)
    const accounts = client.topic('accounts', { value: text(), tombstones: true })
    const { version } = await accounts.append('ada', ['first', MARKUP])
    await accounts.append('adam', ['other'])
    await field(page, 'Key').fill('ada ')
    await page.keyboard.press('Enter')
    await shows(page, `Version ${version}`)
    expect(await column(page, 'Latest record', 4)).toEqual([MARKUP])
    await expectSoon(() => column(page, 'Records', 4)).toEqual([MARKUP, 'first'])
    await accounts.append('ada', [null])
    await button(page, 'Search').click()
    await shows(page, 'This key has no value')
    await keys(page).toEqual(['ada', 'ada', 'ada'])
  })

  it('the key index is refused for an existing topic -> its page says why', async () => {
    const scattered = client.topic('scattered', { value: text() })
    await scattered.create({ partitions: 2 })
    onTestFinished(() => client.admin.deleteTopic('scattered'))
    await scattered.sendAll([0, 1].map((partition) => ({ key: 'ada', value: '1', partition })))
    await expect(
      client.admin.alterConfigs({ topic: 'scattered', set: { 'key.index': 'true' } }),
    ).rejects.toThrow('belongs in')
    await shows(await open(consoleUrl(cluster, '/topics/scattered')), 'belongs in')
  })

  it('SEC-19: line breaks and bidi controls in a record and a group -> escapes in the dialog and the heading', async () => {
    const odd = 'a\nb\u202e'
    await client.admin.createTopic({ name: 'odd' })
    onTestFinished(() => client.admin.deleteTopic('odd'))
    await send([{ topic: 'odd', key: odd, value: odd, headers: [{ key: odd, value: odd }] }])
    const page = await open(consoleUrl(cluster, '/topics/odd/records?record=0-0'))
    const line = 'a\\u000ab\\u202e'
    await expectSoon(() => page.locator('dialog :is(pre, dt, dd)').allTextContents()).toEqual([
      line,
      'a\nb\\u202e',
      line,
      line,
    ])
    await page.goto(consoleUrl(cluster, `/groups/${encodeURIComponent('a\u202eb')}`))
    await expectSoon(() => page.locator('h1').textContent()).toBe('a\\u202eb')
  })

  it('a phone in another time zone: starts and filters -> their records, or what to do', async () => {
    const view = (query: string): string => consoleUrl(cluster, `/topics/orders/records?${query}`)
    const page = await open(view('from=offset&offset=49&partition=1'), {
      timezoneId: 'Asia/Tokyo',
      viewport: { width: 375, height: 700 },
    })
    const shown = () => expectSoon(() => page.locator('td:nth-child(4)').allTextContents())
    await shown().toEqual(['order-148'])
    await field(page, 'Start at').selectOption('time')
    await field(page, 'Time zone').selectOption('UTC')
    await field(page, 'Time (UTC)').fill('2024-05-01T12:02:25')
    await field(page, 'Time zone').selectOption('Asia/Tokyo')
    await button(page, 'Search').click()
    await shown().toEqual(['order-145', 'order-148'])
    expect(page.url()).toContain(`time=${BASE_MS + 145_000}`)
    await field(page, 'Time zone').selectOption('UTC')
    await expectSoon(() => field(page, 'Time (UTC)').inputValue()).toBe('2024-05-01T03:02:25')
    await page.setViewportSize({ width: 320, height: 700 })
    expect(await page.evaluate('document.documentElement.scrollWidth')).toBe(320)
    const isCut =
      "[...document.querySelectorAll('td')].slice(0, 3).some((td) => td.scrollWidth > td.clientWidth)"
    expect(await page.evaluate(isCut)).toBe(false)
    await page.goto(view('json=id=9007199254740993&header=trace'))
    await shown().toEqual(['order-1'])
    await page.goto(view('key=der-77'))
    await page.getByRole('link', { name: 'any part of a record' }).click()
    await shown().toEqual(['order-77'])
    for (const [query, text] of [
      ['json=a[', 'unclear at "["'],
      ['partition=x', 'whole number'],
      ['record=0-50', 'no record at this offset'],
    ]) {
      await page.goto(view(query!))
      await shows(page, text!)
    }
  })

  it('produce, send again, download and paste -> the same bytes each time; only refused lines remain', async () => {
    await client.admin.createTopic({
      name: 'copies',
      partitions: 1,
      configs: { 'max.message.bytes': '2048' },
    })
    const page = await open(consoleUrl(cluster, '/topics/copies/records'))
    const dialog = page.getByRole('dialog')
    await shows(page, 'This topic has no records')
    await button(page, 'Produce…').click()
    await field(dialog, 'Key: format').selectOption('hex')
    await field(dialog, 'Key').fill('00 ff')
    await field(dialog, 'Value').fill('{"id": 9007199254740993}')
    await button(dialog, 'Add a header').click()
    await field(dialog, 'Header 1').fill('h')
    await button(dialog, 'Send').click()
    await page.getByRole('cell', { name: '0x00ff' }).click()
    await button(dialog, 'Send again…').click()
    await button(dialog, 'Send').click()
    await keys(page).toHaveLength(2)
    const [file] = await Promise.all([
      page.waitForEvent('download'),
      button(page, 'Download JSON lines').click(),
    ])
    await button(page, 'Produce…').click()
    await button(dialog, 'Paste many').click()
    await field(dialog, 'Each line is').selectOption('records')
    const tooLarge = `{"value":"${'x'.repeat(3_000)}"}`
    await dialog.getByLabel('Lines').fill(readFileSync(await file.path(), 'utf8') + tooLarge)
    await button(dialog, 'Send').click()
    await shows(page, '1 of 3 records failed')
    expect(await dialog.getByLabel('Lines').inputValue()).toBe(tooLarge)
    const { records } = await client.read({ topic: 'copies' })
    expect(
      records.map(({ key, value, headers }) => [[...key!], Buffer.from(value!).toString(), headers[0]?.key]),
    ).toEqual(Array(4).fill([[0, 255], '{"id": 9007199254740993}', 'h']))
  })

  it('dead letters: errors and sources as text; one, then all -> replayed to the group, whose progress is no group', async () => {
    for (const name of [DLQ, RETRY]) await client.admin.createTopic({ name })
    await send([
      letter('a', { key: 'order-7', thrown: new Error(MARKUP, { cause: new Error('a\u202eb') }) }),
      letter('b'),
      { topic: DLQ, value: 'odd' },
    ])
    const page = await open(consoleUrl(cluster, `/topics/${DLQ}`))
    const dialog = page.getByRole('dialog')
    await shows(page, 'Pending3Total3')
    await shows(page, `orders/0@7billing3order-7Error: ${MARKUP}Caused by`)
    await shows(page, 'a\\u202eb')
    await shows(page, 'not a dead letter')
    expect(await page.locator('main img').count()).toBe(0)
    await page.locator('tbody a').first().click()
    await button(dialog, 'Replay…').waitFor()
    expect(await button(dialog, 'Send again…').count()).toBe(0)
    await button(dialog, 'Replay…').click()
    await button(dialog, 'Replay').click()
    await shows(page, `Replayed 1 letter to ${RETRY}.`)
    await shows(page, 'Pending2Total3')
    await button(page, 'Replay all…').click()
    await button(dialog, 'Replay').click()
    await shows(page, 'Passed over 1 record without dead-letter headers, at partition/offset 0/2.')
    await shows(page, 'No pending letters')
    await button(page, 'All').click()
    await expectSoon(() => column(page, 'Dead letters', 6)).toEqual(['Replay… done', 'Replay… done', 'done'])
    expect(valuesOf(await recordsOf(client, RETRY))).toEqual(['a', 'b'])
    await client.admin.groups.reset({ group: 'visible', topics: [RETRY], to: 'end' })
    onTestFinished(() => client.admin.groups.delete('visible'))
    await page.goto(consoleUrl(cluster, '/groups'))
    await expectSoon(() => column(page, 'Groups', 0)).toEqual(['visible'])
  })

  it('dead letters under another name, without a retry topic -> an error; to the source -> compressed to fit', async () => {
    await client.admin.createTopic({ name: 'failed' })
    await client.admin.createTopic({ name: 'small', configs: { 'max.message.bytes': '10000' } })
    const value = 'x'.repeat(50_000)
    await send([letter(value, { deadLetterTopic: 'failed', source: { topic: 'small' } })])
    const page = await open(consoleUrl(cluster, '/topics/failed'))
    const dialog = page.getByRole('dialog')
    await page.getByRole('link', { name: 'Show and replay them' }).click()
    await button(page, 'Replay all…').click()
    await button(dialog, 'Replay').click()
    await shows(page, '"retry.small.billing" does not exist')
    await field(dialog, 'Deliver to').selectOption('source')
    await button(dialog, 'Replay').click()
    await shows(page, 'Replayed 1 letter to small.')
    expect(valuesOf(await recordsOf(client, 'small'))).toEqual([value])
  })

  it('a first visit: a running group -> its members; once they stop, a preview and the reset', async () => {
    const group = `${MARKUP}/a?b`
    await client.admin.groups.reset({ group, topics: ['orders'], to: 40 })
    const consumer = client.consumer({ group, topics: ['orders'] })
    await consumer.ready()
    const page = await open(consoleUrl(cluster, '/groups'))
    await page.getByRole('searchbox').fill('IMG')
    await expectSoon(() => column(page, 'Groups', 2)).toEqual(['30'])
    await page.getByRole('link', { name: group }).click()
    await expectSoon(() => column(page, 'Members', 3)).toEqual(['orders 0–2'])
    await expectSoon(() => page.locator('canvas').count()).toBe(2)
    await button(page, 'Change consumer.session.timeout.ms').click()
    await page.getByLabel(/^Value/).fill('50s')
    await button(page, 'Save').click()
    await expectSoon(() => column(page, 'Settings', 1)).toEqual(['0 ms', '5 s', '50 s'])
    await button(page, 'Reset positions…').click()
    await shows(page, 'Stop the consumers of this group first')
    expect(await button(page, 'Reset').isDisabled()).toBe(true)
    await consumer.close()
    await shows(page, 'the group reads 120 records again')
    await field(page, 'Move to').selectOption('time')
    await field(page, 'Time (UTC)').fill('2024-05-01T03:00:31')
    await expectSoon(() => column(page, 'Preview', 3)).toEqual(['11', '10', '10'])
    expect(await positions(group)).toEqual([40, 40, 40])
    await button(page, 'Reset').click()
    await expectSoon(() => column(page, 'Partitions', 2)).toEqual(['39', '40', '40'])

    await button(page, 'Reset orders 1').click()
    expect(await field(page, 'Offset').inputValue()).toBe('10')
    await field(page, 'Offset').fill('99')
    await shows(page, 'positions from 0 to 50, not 99')
    expect(await button(page, 'Reset').isDisabled()).toBe(true)
    await field(page, 'Move to').selectOption('forward')
    await button(page, 'Reset').click()
    await shows(page, 'Reset 1 position.')
    expect(await positions(group)).toEqual([11, 11, 10])

    await button(page, 'Delete…').click()
    await page.getByLabel('to confirm').fill(group)
    await button(page, 'Delete').click()
    await shows(page, 'No groups yet')
    await page.goBack()
    await shows(page, 'There is no such group')
  })

  it('a user with few rights -> only the allowed offers, and a reset of the readable topic alone', async () => {
    const locked = await startConsoleCluster({
      brokers: 1,
      settings: { login: 'required', authorizer: 'on' },
    })
    onTestFinished(() => locked.stop())
    const { admin } = locked.client()
    await admin.users.create({ name: 'ana', password: 'a long password' })
    for (const name of ['read', 'write'] as const) {
      await admin.createTopic({ name, partitions: 1 })
      await admin.acls.add({ principal: 'User:ana', operation: name, resource: 'topic', name })
    }
    await admin.acls.add({ principal: 'User:ana', operation: 'read', resource: 'group', name: 'g' })
    await admin.groups.reset({ group: 'g', topics: ['read', 'write'], to: 'end' })
    const page = await open(consoleUrl(locked, '/groups/g'))
    const offers = () =>
      expectSoon(() =>
        page
          .getByRole('button')
          .filter({ hasText: /^(Reset.*|Delete|Produce)…/ })
          .allTextContents(),
      )
    await page.getByLabel('User').fill('ana')
    await field(page, 'Password').fill('a long password')
    await page.keyboard.press('Enter')
    await offers().toEqual(['Reset positions…', 'Reset…'])
    await button(page, 'Reset positions…').click()
    await field(page, 'Topic').selectOption('All topics')
    await button(page, 'Reset').click()
    await shows(page, 'Reset 1 position.')
    await page.goto(consoleUrl(locked, '/topics/read/records'))
    await shows(page, 'This topic has no records')
    await offers().toEqual([])
    await page.goto(consoleUrl(locked, '/topics/write/records'))
    await shows(page, 'You may not read these records')
    await offers().toEqual(['Produce…'])
  })

  it('the coordinator, which also served the pages, dies and returns -> tail and lag go on; a stop keeps the rows', async () => {
    await client.admin.createTopic({ name: 'live', partitions: 3 })
    await client.admin.groups.reset({ group: 'watch', topics: ['live'], to: 'end' })
    const { coordinator } = await client.admin.groups.describe('watch')
    const victim = { bootstrap: cluster.bootstrap.split(',')[coordinator - 1]! }
    const group = await open(consoleUrl(victim, '/groups/watch'))
    const lags = () => expectSoon(() => column(group, 'Partitions', 2))
    const tail = await open(consoleUrl(victim, '/topics/live/records'))
    const write = (key: string, length: number): Promise<void> =>
      send(Array.from({ length }, (_, n) => ({ topic: 'live', partition: n % 3, key, value: null })))
    await field(tail, 'Text').fill('seen')
    await button(tail, 'Live tail').click()
    await shows(tail, 'Waiting for new records')
    await lags().toEqual(['0', '0', '0'])
    await write('other', 3)
    await cluster.kill(coordinator)
    await write('seen-1', 3)
    await keys(tail).toEqual(Array(3).fill('seen-1'))
    await lags().toEqual(['2', '2', '2'])
    await cluster.restart(coordinator)
    await write('seen-2', 60)
    await shows(tail, '63 records found of 66 new')
    await keys(tail).toHaveLength(50)
    await button(tail, 'Stop').click()
    await write('seen-3', 3)
    await lags().toEqual(['23', '23', '23'])
    await keys(tail).toEqual([...Array(60).fill('seen-2'), ...Array(3).fill('seen-1')])
  })
})

// The brokers of these tests serve the page from dist/console, so `npm run build` comes first.
import type { Browser, BrowserContextOptions, Locator, Page } from 'playwright-core'
import { afterAll, beforeAll, describe, expect, onTestFinished } from 'vitest'
import {
  type StartClusterOptions,
  startCluster,
  type TestCluster,
} from '../../src/testing/cluster/test-cluster.ts'
import { findChromium, launchChromium, NO_CHROMIUM } from './chromium.ts'

/** A deadline against hangs. */
const WAIT_MS = 60_000

/** Opens a page until the test ends. An uncaught error, a breach of the policy or a request to another host fails the test. */
export type Open = (url: string, options?: BrowserContextOptions) => Promise<Page>

/** A suite with one browser. Without Chromium it is skipped, unless REQUIRE_CHROMIUM is set. */
export function describeInChromium(name: string, suite: (open: Open) => void): void {
  const isSkipped = findChromium() === null && process.env['REQUIRE_CHROMIUM'] === undefined
  if (isSkipped) process.stderr.write(`Skipped "${name}". ${NO_CHROMIUM}\n`)
  describe.skipIf(isSkipped)(name, () => {
    let browser: Browser | undefined
    beforeAll(async () => {
      browser = await launchChromium()
    })
    afterAll(() => browser?.close())
    suite((url, options) => openPage(browser!, url, options))
  })
}

async function openPage(browser: Browser, url: string, options: BrowserContextOptions = {}): Promise<Page> {
  const context = await browser.newContext({ timezoneId: 'UTC', locale: 'en-US', ...options })
  context.setDefaultTimeout(WAIT_MS)
  const page = await context.newPage()
  const faults: string[] = []
  page.on('pageerror', (error) => faults.push(error.stack ?? error.message))
  page.on('console', (message) => {
    if (/Content Security Policy|Trusted/.test(message.text())) faults.push(message.text())
  })
  page.on('request', (request) => {
    if (new URL(request.url()).origin !== new URL(url).origin) faults.push(request.url())
  })
  onTestFinished(async ({ task }) => {
    if (task.result?.state === 'fail') console.error(await page.locator('body').ariaSnapshot())
    await context.close()
    expect(faults).toEqual([])
  })
  await page.goto(url)
  return page
}

/** A cluster on sockets, whose timers bear a browser on the same cores. */
export function startConsoleCluster(options: StartClusterOptions = {}): Promise<TestCluster> {
  const settings = {
    'broker.session.timeout.ms': 30_000,
    'controller.quorum.election.timeout.ms': 600,
    'controller.quorum.heartbeat.interval.ms': 100,
    ...options.settings,
  }
  return startCluster({ ...options, sockets: true, settings })
}

/** `await expectSoon(() => cellsOf(table)).toEqual(...)` */
export function expectSoon<T>(read: () => Promise<T>): ReturnType<typeof expect.poll<Promise<T>>> {
  return expect.poll(read, { timeout: WAIT_MS })
}

/** The texts in the body of a table, row by row. */
export async function cellsOf(table: Locator): Promise<string[][]> {
  const rows = await table
    .locator('tbody tr')
    .evaluateAll((all: { cells: Iterable<{ innerText: string }> }[]) =>
      // biome-ignore lint/performance/useDomNodeTextContent: the rendered text separates the blocks of a cell
      all.map(({ cells }) => Array.from(cells, (cell) => cell.innerText)),
    )
  return rows.map((cells) => cells.map((cell) => cell.trim().replaceAll(/\s+/g, ' ')))
}

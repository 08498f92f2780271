// Reads the built site in Chromium: `npm run test:all -- site`.
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Browser, Page } from 'playwright-core'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { launchChromium } from '../console/chromium.ts'
import { REPOSITORY_ROOT } from '../tidy/real-tree.ts'

const BUILT = join(REPOSITORY_ROOT, 'scripts/site/dist')
/** The browser gets each file from the test, and opens no connection. */
const ORIGIN = 'http://127.0.0.1'
const pages = readdirSync(BUILT, { recursive: true, encoding: 'utf8' }).filter((path) =>
  path.endsWith('.html'),
)

const fileOf = ({ pathname }: URL): string =>
  join(BUILT, decodeURIComponent(pathname).replace(/\/$/, '/index.html'))

describe('the links of the site', () => {
  it('each link, image and entry of llms.txt -> leads to a file, and to a heading in it', () => {
    const texts = new Map(pages.map((path) => [join(BUILT, path), readFileSync(join(BUILT, path), 'utf8')]))
    const isDead = (url: URL): boolean => {
      const text = texts.get(fileOf(url))
      if (text === undefined) return !existsSync(fileOf(url))
      return url.hash !== '' && !text.includes(` id="${decodeURIComponent(url.hash.slice(1))}"`)
    }
    const links = [
      ...pages.flatMap(
        (path) =>
          texts
            .get(join(BUILT, path))!
            .match(/(?<=<(?:a|img) [^<>]*(?:href|src)=")[^"]+/g)
            ?.map((link) => [path, link]) ?? [],
      ),
      ...readFileSync(join(BUILT, 'llms.txt'), 'utf8')
        .match(/(?<=\]\()[^)]+/g)!
        .map((link) => ['llms.txt', link]),
    ].map(([path, link]) => ({ path, url: new URL(link!, `${ORIGIN}/${path}`) }))
    expect(links.length).toBeGreaterThan(1_000)
    const dead = links.filter(({ url }) => url.origin === ORIGIN && isDead(url))
    expect(dead.slice(0, 20).map(({ path, url }) => `${path}: ${url.href}`)).toEqual([])
  })
})

describe('the site in a browser', () => {
  let browser: Browser
  beforeAll(async () => {
    browser = await launchChromium()
  })
  afterAll(() => browser.close())

  async function open(path: string, width: number): Promise<Page> {
    const page = await browser.newPage({ viewport: { width, height: 800 } })
    onTestFinished(() => page.close())
    await page.route('**', (route) => route.fulfill({ path: fileOf(new URL(route.request().url())) }))
    await page.goto(`${ORIGIN}/${path}`)
    // A click before this would do nothing.
    await page.waitForFunction('document.querySelector("#app").__vue_app__ !== undefined')
    return page
  }

  it.each([
    ['consumer lag', 'operations/consumer-groups'],
    ['retry', 'guides/dead-letters'],
    ['retry', 'guides/queues'],
    ['TLS', 'operations/security'],
    ['backup', 'operations/backup'],
    ['disk full', 'operations/disk-full'],
  ])('a search for "%s" -> %s among the first three results', async (words, path) => {
    const page = await open('', 1_280)
    await page.getByRole('button', { name: 'Search' }).click()
    await page.locator('#localsearch-input').fill(words)
    const results = page.locator('a.result')
    await results.first().waitFor()
    const first = await Promise.all([0, 1, 2].map((i) => results.nth(i).getAttribute('href')))
    expect(first.map((link) => link!.split('#')[0])).toContain(`/docs/${path}.html`)
  })

  it.each(['', 'docs/', 'docs/operations/incidents.html', 'docs/reference/errors.html', 'benchmarks/'])(
    'the page "%s" on a phone -> no wider than the screen',
    async (path) => {
      expect(await (await open(path, 390)).evaluate('document.documentElement.scrollWidth')).toBe(390)
    },
  )
})

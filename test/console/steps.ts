// The steps that the browser tests have in common.
import type { Locator, Page } from 'playwright-core'
import { onTestFinished } from 'vitest'
import type { StartClusterOptions } from '../../src/testing/cluster/test-cluster.ts'
import { cellsOf, expectSoon, startConsoleCluster } from './harness.ts'

export const PHONE = { viewport: { width: 360, height: 700 } }

/** A cluster until the test ends, by default of one broker. */
export async function start(options: StartClusterOptions) {
  const cluster = await startConsoleCluster({ brokers: 1, ...options })
  onTestFinished(() => cluster.stop())
  const client = cluster.client()
  return { cluster, client, admin: client.admin }
}

export const button = (page: Page, name: string): Locator => page.getByRole('button', { name, exact: true })
export const follow = (page: Page, name: string): Promise<void> =>
  page.getByRole('link', { name, exact: true }).first().click()
export const rows = (page: Page, name: string): Promise<string[][]> =>
  cellsOf(page.getByRole('table', { name }))
export const column = async (page: Page, name: string, at: number) =>
  (await rows(page, name)).map((row) => row[at])
export const shows = (page: Page, text: string | RegExp): Promise<void> =>
  page.getByText(text).first().waitFor()

/** Waits until the page needs no more files from the broker that served it. */
export const viewsPreloaded = (page: Page): Promise<void> =>
  expectSoon(() => page.evaluate("performance.getEntriesByName('views-preloaded').length")).toBe(1)

export async function submit(page: Page, label: string | RegExp, text: string): Promise<void> {
  await page.getByRole('main').locator('form').getByLabel(label).fill(text)
  await page.keyboard.press('Enter')
}

export async function logIn(page: Page, user: string, password: string): Promise<void> {
  await page.getByLabel('User', { exact: true }).fill(user)
  await submit(page, 'Password', password)
}

/** The most pixels by which the page, its navigation, a table or a dialog can be scrolled sideways. */
export function overflowOf(page: Page): Promise<number> {
  return page.evaluate(
    "Math.max(...[...document.querySelectorAll('html, nav, .table, dialog')].map((one) => one.scrollWidth - one.clientWidth))",
  )
}

// Finds and starts Chromium, for tests, benchmarks and screenshots.
import { existsSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { type Browser, chromium } from 'playwright-core'

export const NO_CHROMIUM = 'Chromium was not found: install it, or name its program in CHROMIUM_PATH.'

export function findChromium(): string | null {
  const folders = (process.env['PATH'] ?? '').split(delimiter)
  // The headless shell needs less CPU time, because it builds no browser window around each page.
  const paths = ['chromium-headless-shell', 'chromium', 'chromium-browser', 'google-chrome'].flatMap((name) =>
    folders.map((folder) => join(folder, name)),
  )
  return process.env['CHROMIUM_PATH'] ?? paths.find((path) => existsSync(path)) ?? null
}

export async function launchChromium(args: readonly string[] = []): Promise<Browser> {
  const executablePath = findChromium()
  if (executablePath === null) throw new Error(NO_CHROMIUM)
  // With these flags the browser itself asks no other host for anything.
  const quiet = [
    '--disable-quic',
    '--no-first-run',
    '--disable-background-networking',
    '--disable-component-update',
    '--disable-sync',
  ]
  return await chromium.launch({ executablePath, args: ['--disable-gpu', ...quiet, ...args] })
}

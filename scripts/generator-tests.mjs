// The tests that write and verify generated files. They are found by their calls, so that there is no list to keep.
import { readdirSync, readFileSync } from 'node:fs'

const TESTS = new URL('../test/', import.meta.url)

/** Paths below test/. */
export const GENERATOR_TESTS = readdirSync(TESTS, { recursive: true, encoding: 'utf8' })
  .map((path) => path.replaceAll('\\', '/'))
  .filter(
    (path) =>
      path.endsWith('.test.ts') && /\bexpectGenerated\w*\(/.test(readFileSync(new URL(path, TESTS), 'utf8')),
  )

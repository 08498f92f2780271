import { rmSync } from 'node:fs'
import { gzipSync } from 'node:zlib'
import { expect, it, onTestFinished } from 'vitest'
import { buildPage, createPageProject } from './page-project.ts'

const PAGE = `
import { createReader, json } from 'vltava/client/reader'
import { openTable } from 'vltava/client/table'
console.log(await openTable(createReader({ bootstrap: 'localhost:7101' }).topic('prices', { value: json() })))
`

it('vltava/client/table, as built: a page with a table -> below 47 kB', async () => {
  const root = createPageProject()
  onTestFinished(() => rmSync(root, { recursive: true }))
  const chunks = (await buildPage(root, PAGE)).filter((file) => file.type === 'chunk')
  const sizes = chunks.map((file) => (file.isDynamicEntry ? 0 : gzipSync(file.code, { level: 9 }).length))
  expect(sizes.reduce((sum, size) => sum + size)).toBeLessThan(47_000)
})

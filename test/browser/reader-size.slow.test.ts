import { execFile } from 'node:child_process'
import { readFileSync, rmSync } from 'node:fs'
import { promisify } from 'node:util'
import { gzipSync } from 'node:zlib'
import { afterAll, describe, expect, it } from 'vitest'
import { buildPage, createPageProject } from './page-project.ts'

/** docs/guides/browsers.md promises it. */
const BUDGET_BYTES = 40_000

const PAGE = `
import { createReader, json } from 'vltava/client/reader'
const reader = createReader({ bootstrap: 'localhost:7101' })
const prices = reader.topic('prices', { value: json() })
for await (const { value } of prices.records({ from: 'beginning' })) console.log(value)
`

/** A chunk of the package names each of its modules in a comment. */
function modulesIn(path: string): readonly string[] {
  return path.includes('/dist/') ? (readFileSync(path, 'utf8').match(/(?<=^\/\/ )dist\/\S+$/gm) ?? []) : []
}

describe('vltava/client/reader, as built', () => {
  const root = createPageProject()
  afterAll(() => rmSync(root, { recursive: true }))

  it('a page that reads a JSON topic -> within the budget, without admin, producer, group or compression code', async () => {
    const chunks = (await buildPage(root, PAGE)).filter((file) => file.type === 'chunk')
    const initial = new Set(chunks.filter(({ isEntry }) => isEntry))
    for (const { imports } of initial)
      for (const chunk of chunks) if (imports.includes(chunk.fileName)) initial.add(chunk)
    const modules = [...initial]
      .flatMap((chunk) => Object.entries(chunk.modules))
      .flatMap(([path, { renderedLength }]) => (renderedLength > 0 ? [path] : []))
      .flatMap((path) => [path, ...modulesIn(path)])

    expect(modules).toContainEqual(expect.stringMatching(/dist\/client\/reader\/reader-fetcher\.js$/))
    const unwanted = /dist\/(client\/(admin|producer|group|session)|compression)\/|api-table|fflate|msgpackr/
    expect(modules.filter((path) => unwanted.test(path))).toEqual([])
    expect(chunks.length - initial.size).toBe(2)
    const sizeBytes = [...initial].reduce((sum, { code }) => sum + gzipSync(code, { level: 9 }).length, 0)
    expect(sizeBytes).toBeLessThanOrEqual(BUDGET_BYTES)
  })

  it('a page that imports only errors and codecs from the full client -> nothing else', async () => {
    const names = 'json, PermanentError, text, VltavaError'
    const [page] = await buildPage(root, `import { ${names} } from 'vltava/client'\nconsole.log(${names})`)
    expect(gzipSync(page.code).length).toBeLessThan(8_200)
  })

  it('a runtime without WebSocket -> it can be imported, and createReader says what to use', async () => {
    const script = `
      delete globalThis.WebSocket
      const entry = await import('vltava/client/reader')
      console.log(Object.keys(entry).join())
      try { entry.createReader({ bootstrap: 'localhost:7101' }) } catch (error) { console.log(error.code, error.message) }`
    const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '-e', script], {
      cwd: root,
    })
    expect(stdout.split('\n')).toEqual([
      'ValidationError,VltavaError,bytes,contextualCodec,createReader,json,msgpack,text',
      expect.stringMatching(/^INVALID_ARGUMENT createReader: .*no global WebSocket.*Node 22/),
      '',
    ])
  })
})

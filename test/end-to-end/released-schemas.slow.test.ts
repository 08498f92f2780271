// Compares the schemas of messages, metadata and backups with those of the last release, including the fields that no upgrade test fills.
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { basename, isAbsolute, join } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { build } from 'rolldown'
import { expect, it, onTestFinished } from 'vitest'
import type { SchemaDoc } from '../../src/base/schema.ts'
import { breakingChanges } from '../base/schema-changes.ts'
import { buildRelease, hasCommit, LAST_RELEASE } from './released-build.ts'

const SOURCE = fileURLToPath(new URL('../../src', import.meta.url))

/** The `enable-` requests. A node of the last release sends them only below the metadata version to which every cluster is migrated. */
const REMOVED_APIS = /^API (153|156|215)\./

/** Bundles the modules that define schemas, so that it can also reach the constants that they do not export. */
async function loadConstants(source: string, bundle: string): Promise<[string, Record<string, unknown>][]> {
  const files = readdirSync(source, { recursive: true, encoding: 'utf8' })
    .map((file) => join(source, file))
    .filter((file) => file.endsWith('.ts') && /\/schema\.ts'|defineApi\(/.test(readFileSync(file, 'utf8')))
  const entry = files
    .map((file, i) => `export { constants as m${i} } from ${JSON.stringify(file)}`)
    .join('\n')
  await build({
    input: '\0entry',
    platform: 'node',
    external: (id) => !/^[.\0]/.test(id) && !isAbsolute(id),
    plugins: {
      name: 'export-constants',
      resolveId: (id) => (id === '\0entry' ? id : null),
      load: (id) => (id === '\0entry' ? entry : null),
      transform(code, id) {
        const names = code.match(/(?<=^(export )?const )\w+/gm) ?? []
        return files.includes(id) ? `${code}\nexport const constants = { ${names.join()} }` : null
      },
    },
    output: { file: bundle },
  })
  const modules = await import(pathToFileURL(bundle).href)
  return files.map((file, i) => [basename(file), modules[`m${i}`]])
}

/** An API is named by its key, and any other schema by its file and constant. */
async function loadSchemas(source: string, bundle: string): Promise<Map<string, SchemaDoc>> {
  const schemas = new Map<string, SchemaDoc>()
  const collect = (path: string, value: unknown): void => {
    if (typeof value !== 'object' || value === null) return
    if ('decode' in value && 'describe' in value && typeof value.describe === 'function') {
      schemas.set(path, value.describe())
    } else if (value.constructor === Object) {
      const parent = 'request' in value && 'key' in value ? `API ${String(value.key)}` : path
      for (const [name, child] of Object.entries(value)) collect(`${parent}.${name}`, child)
    }
  }
  for (const [file, constants] of await loadConstants(source, bundle)) collect(file, constants)
  return schemas
}

// A shallow clone lacks the release's source.
it.skipIf(!hasCommit(LAST_RELEASE))('every schema of the last release: has only been extended', async () => {
  const release = await buildRelease(LAST_RELEASE)
  const bundles = mkdtempSync(`${release}-schemas-`)
  onTestFinished(() => rmSync(bundles, { recursive: true }))
  const released = await loadSchemas(join(release, 'src'), join(bundles, 'released.mjs'))
  const present = await loadSchemas(SOURCE, join(bundles, 'present.mjs'))
  const added = [...present].filter(([name]) => !released.has(name))
  const problems = [...released].flatMap(([name, doc]) => {
    const now = present.get(name)
    if (now !== undefined) return [...breakingChanges(doc, now, name)]
    if (REMOVED_APIS.test(name)) return []
    const isRenamed = added.some(([, other]) => [...breakingChanges(doc, other, name)].length === 0)
    return isRenamed && !name.startsWith('API') ? [] : [`${name}: removed`]
  })
  expect([...released.keys()]).toEqual(
    expect.arrayContaining(['API 3.response', 'backup-partition.ts.stablePrefixSchema']),
  )
  expect(problems).toEqual([])
})

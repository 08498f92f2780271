// Removes the fields of `defineApi` that only the protocol reference reads, which is generated from the source. A bundler cannot
// drop unused properties, so every page with a client would download them.
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { parseAst } from 'rolldown/parseAst'

const DOC_FIELDS = new Set(['doc', 'errors'])

export function stripApiDocs(directory) {
  for (const name of readdirSync(directory, { recursive: true })) {
    if (!name.endsWith('.js')) continue
    const path = join(directory, name)
    let code = readFileSync(path, 'utf8')
    const fields = parseAst(code)
      .body.flatMap(({ declaration }) => declaration?.declarations ?? [])
      .flatMap(({ init }) => (init?.callee?.name === 'defineApi' ? init.arguments[0].properties : []))
      .filter(({ key }) => DOC_FIELDS.has(key?.name))
    for (const { start, end } of fields.toReversed())
      code = code.slice(0, start) + code.slice(end).replace(/^,/, '')
    if (fields.length > 0) writeFileSync(path, code)
  }
}

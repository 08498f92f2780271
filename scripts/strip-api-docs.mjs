// Prepares the calls of `defineApi` for bundlers, so that a page downloads only what its client uses:
// - The fields that only the protocol reference reads are removed, because a bundler cannot drop unused properties.
// - Each call is marked as pure, together with its arguments, so that an unused API goes with its schemas.
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { parseAst } from 'rolldown/parseAst'

const DOC_FIELDS = new Set(['doc', 'errors'])

export function withoutApiDocs(source) {
  const calls = parseAst(source)
    .body.flatMap(({ declaration }) => declaration?.declarations ?? [])
    .flatMap(({ init }) => (init?.callee?.name === 'defineApi' ? [init] : []))
  let code = source
  for (const call of calls.toReversed()) {
    const fields = call.arguments[0].properties
      .filter(({ key }) => !DOC_FIELDS.has(key?.name))
      .map(({ start, end }) => source.slice(start, end))
    const pureCall = `/* @__PURE__ */ (() => defineApi({\n${fields.join(',\n')}\n}))()`
    code = code.slice(0, call.start) + pureCall + code.slice(call.end)
  }
  return code
}

export function stripApiDocs(directory) {
  for (const name of readdirSync(directory, { recursive: true })) {
    const path = join(directory, name)
    if (name.endsWith('.js')) writeFileSync(path, withoutApiDocs(readFileSync(path, 'utf8')))
  }
}

/** Removes `describe` from the object that each schema function returns. Only the protocol reference calls it. */
export function stripSchemaDocs(path) {
  let code = readFileSync(path, 'utf8')
  const schemas = parseAst(code)
    .body.flatMap(({ declaration }) => declaration?.body?.body ?? [])
    .flatMap(({ type, argument }) =>
      type === 'ReturnStatement' && argument?.type === 'ObjectExpression' ? [argument] : [],
    )
  for (const schema of schemas.toReversed()) {
    const fields = schema.properties
      .filter(({ key }) => key?.name !== 'describe')
      .map(({ start, end }) => code.slice(start, end))
    code = `${code.slice(0, schema.start)}{\n${fields.join(',\n')}\n}${code.slice(schema.end)}`
  }
  writeFileSync(path, code)
}

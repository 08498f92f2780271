// Module hooks with which Node runs the TypeScript of this checkout. They are synchronous, so that both of Node's hook APIs take them.
import { existsSync, readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { build } from 'rolldown'
import { transformSync } from 'rolldown/utils'

/** The sources have only erasable syntax and verbatim imports, so nothing else in tsconfig.json affects the output. */
const OPTIONS = {
  tsconfig: false,
  target: 'es2023',
  sourcemap: true,
  typescript: { onlyRemoveTypeImports: true },
}

/** Node 20 has no `await using`. The code that replaces it imports this helper, which exists only inside the bundler. */
const USING_HELPER = '@oxc-project/runtime/helpers/usingCtx'
const { output } = await build({ input: USING_HELPER, write: false })
const USING_HELPER_URL = `data:text/javascript,${encodeURIComponent(output[0].code)}`

export function resolve(specifier, context, nextResolve) {
  if (specifier === USING_HELPER) return { url: USING_HELPER_URL, shortCircuit: true }
  // The benchmarks import each other by their compiled names.
  if (/^\.\.?\/.*\.js$/.test(specifier) && context.parentURL?.endsWith('.ts')) {
    const source = new URL(specifier.replace(/js$/, 'ts'), context.parentURL)
    if (existsSync(source)) return { url: source.href, format: 'module', shortCircuit: true }
  }
  if (!/^\.\.?\/.*\.ts$/.test(specifier)) return nextResolve(specifier, context)
  // Relative imports name their file exactly, so thousands of them can skip Node's lookups on disk.
  return { url: new URL(specifier, context.parentURL).href, format: 'module', shortCircuit: true }
}

export function load(url, context, nextLoad) {
  if (!/^file:.*\.ts(\?|$)/.test(url)) return nextLoad(url, context)
  const path = fileURLToPath(url)
  const { code, map, errors } = transformSync(path, readFileSync(path, 'utf8'), OPTIONS)
  if (errors.length > 0) throw new SyntaxError(errors.map(({ message }) => message).join('\n'))
  const encodedMap = Buffer.from(JSON.stringify({ ...map, sourcesContent: undefined })).toString('base64')
  const source = `${code}\n//# sourceMappingURL=data:application/json;base64,${encodedMap}`
  return { format: 'module', source, shortCircuit: true }
}

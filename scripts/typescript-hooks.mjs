// Module hooks with which Node runs the TypeScript of this checkout. They are synchronous, so that both of Node's hook APIs take them.
import { hash } from 'node:crypto'
import { existsSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { build, VERSION } from 'rolldown'
import { transformSync } from 'rolldown/utils'

/**
 * The sources have only erasable syntax and verbatim imports, so nothing else in tsconfig.json affects the output.
 * @type {import('rolldown/utils').TransformOptions}
 */
const OPTIONS = {
  tsconfig: false,
  target: 'es2023',
  sourcemap: true,
  typescript: { onlyRemoveTypeImports: true },
}

const CHECKOUT = fileURLToPath(new URL('..', import.meta.url))
/** Without it, each of the many test processes would compile the whole source again. */
const CACHE = join(CHECKOUT, 'node_modules', '.cache', 'typescript-hooks')
const COMPILER_STAMP = hash('sha1', VERSION + readFileSync(new URL(import.meta.url), 'utf8'))
mkdirSync(CACHE, { recursive: true })

/** Node 20 has no `await using`. The code that replaces it imports this helper, which exists only inside the bundler. */
const USING_HELPER = '@oxc-project/runtime/helpers/usingCtx'
const { output } = await build({ input: USING_HELPER, write: false })
const USING_HELPER_URL = `data:text/javascript,${encodeURIComponent(output[0].code)}`

/** @type {import('node:module').ResolveHook} */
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

/** @type {import('node:module').LoadHook} */
export function load(url, context, nextLoad) {
  if (!/^file:.*\.ts(\?|$)/.test(url)) return nextLoad(url, context)
  return { format: 'module', source: compileWithCache(fileURLToPath(url)), shortCircuit: true }
}

/**
 * Each file has one entry, which begins with a hash of everything that its output depends on.
 * @param {string} path
 */
function compileWithCache(path) {
  const source = readFileSync(path, 'utf8')
  if (!path.startsWith(CHECKOUT)) return compile(path, source)
  const entry = join(CACHE, hash('sha1', path))
  const stamp = hash('sha1', COMPILER_STAMP + source)
  const cached = existsSync(entry) ? readFileSync(entry, 'utf8') : ''
  if (cached.startsWith(stamp)) return cached.slice(stamp.length)
  const output = compile(path, source)
  // Other processes may be reading the entry.
  const draft = `${entry}.${process.pid}`
  writeFileSync(draft, stamp + output)
  try {
    renameSync(draft, entry)
  } catch (error) {
    // Windows does not replace a file that is being read. A later run renews the entry.
    if (/** @type {NodeJS.ErrnoException} */ (error).code !== 'EPERM') throw error
    rmSync(draft)
  }
  return output
}

/**
 * @param {string} path
 * @param {string} source
 */
function compile(path, source) {
  const { code, map } = transform(path, source)
  const encodedMap = Buffer.from(JSON.stringify({ ...map, sourcesContent: undefined })).toString('base64')
  return `${code}\n//# sourceMappingURL=data:application/json;base64,${encodedMap}`
}

/**
 * The JavaScript that Node runs for a TypeScript file, and its source map.
 * @param {string} path
 * @param {string} source
 * @returns {{ code: string, map: import('rolldown/utils').TransformResult['map'] }}
 */
export function transform(path, source) {
  const { code, map, errors } = transformSync(path, source, OPTIONS)
  if (errors.length > 0) throw new SyntaxError(errors.map(({ message }) => message).join('\n'))
  return { code, map }
}

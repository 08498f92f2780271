// Serves the web console's static files. The page is an ordinary client, so nothing here accesses the cluster (ADR 36).
import { readdir, readFile } from 'node:fs/promises'
import { extname, join } from 'node:path'
import { promisify } from 'node:util'
import { gzip } from 'node:zlib'
import type { AnyHttpResponse, HttpHandler, HttpRequest } from '../io/net/transport.ts'
import { packageFile } from './package-files.ts'

const CONTENT_TYPES: Readonly<Record<string, string>> = {
  '.html': 'text/html; charset=utf-8',
  '.js': 'text/javascript; charset=utf-8',
  '.css': 'text/css; charset=utf-8',
  '.svg': 'image/svg+xml',
}

const CONTENT_SECURITY_POLICY = [
  "default-src 'none'",
  "script-src 'self'",
  "style-src 'self'",
  "img-src 'self'",
  // Allow any WebSocket host: a broker list would leak addresses, miss new brokers, and not work for IPv6.
  'connect-src ws: wss:',
  "base-uri 'none'",
  "form-action 'none'",
  "frame-ancestors 'none'",
  // Trusted Types: the browser rejects any string passed to a DOM injection sink such as innerHTML.
  "require-trusted-types-for 'script'",
  "trusted-types 'none'",
].join('; ')

interface ConsoleStaticFile {
  readonly contentType: string
  readonly uncompressed: Uint8Array
  /** Compressed bodies by content encoding, smallest first. Browsers accept Brotli only over TLS and loopback. */
  readonly compressed: ReadonlyMap<string, Uint8Array>
}

/** Adds the console's routes to an HTTP handler. All listeners of a node share the result, and so one copy of the files. */
export function withConsole(handler: HttpHandler): HttpHandler {
  let files: Promise<ReadonlyMap<string, ConsoleStaticFile>> | null = null
  const serve = async (request: HttpRequest): Promise<AnyHttpResponse | null> => {
    files ??= readConsoleFiles().catch((error: unknown) => {
      // A bundled server has no console files, and behaves as with console.enable=false.
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return new Map<string, ConsoleStaticFile>()
      files = null
      throw error
    })
    // The request path is only used as a map key, and never reaches the file system (SEC-25).
    const file = (await files).get(request.path)
    return file === undefined ? null : fileResponse(request, file)
  }
  return (request) =>
    request.path === '/' || request.path.startsWith('/assets/') ? serve(request) : handler(request)
}

/** Reads all files at once, so that they stay consistent if the package is upgraded while the broker runs. */
async function readConsoleFiles(): Promise<ReadonlyMap<string, ConsoleStaticFile>> {
  const directory = packageFile('dist/console')
  const assets = (await readdir(join(directory, 'assets'))).map((name) => `/assets/${name}`)
  const files = new Map<string, ConsoleStaticFile>()
  for (const path of ['/', ...assets.filter((asset) => !asset.endsWith('.br'))]) {
    const name = path === '/' ? 'index.html' : path
    const uncompressed = await readFile(join(directory, name))
    const contentType = CONTENT_TYPES[extname(name)] ?? 'application/octet-stream'
    const compressed = new Map<string, Uint8Array>()
    if (assets.includes(`${path}.br`)) compressed.set('br', await readFile(join(directory, `${name}.br`)))
    compressed.set('gzip', await promisify(gzip)(uncompressed))
    files.set(path, { contentType, uncompressed, compressed })
  }
  return files
}

function fileResponse({ path, encodings = [] }: HttpRequest, file: ConsoleStaticFile): AnyHttpResponse {
  const [encoding, body] = [...file.compressed].find(([name]) => encodings.includes(name)) ?? [
    null,
    file.uncompressed,
  ]
  return {
    status: 200,
    contentType: file.contentType,
    body,
    headers: {
      // Asset names contain a content hash, so they can be cached forever.
      'Cache-Control': path === '/' ? 'no-store' : 'max-age=31536000, immutable',
      'Content-Security-Policy': CONTENT_SECURITY_POLICY,
      'Referrer-Policy': 'no-referrer',
      Vary: 'Accept-Encoding',
      ...(encoding !== null && { 'Content-Encoding': encoding }),
    },
  }
}

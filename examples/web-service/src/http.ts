// What a web framework would do: routes, request bodies and error responses.
import { createServer, type IncomingMessage, type Server } from 'node:http'
import { json } from 'node:stream/consumers'
import { z } from 'zod'
import { authenticate } from './stand-ins.ts'

const BODY_MAX_BYTES = 10_000

/** Without a content type, the body is sent as JSON. */
type Reply = [status: number, body: object, contentType?: string]
type Route = (user: string, body: unknown) => Reply | Promise<Reply>

export function serve(routes: Record<string, Route>): Server {
  return createServer((request, response) => {
    handle(routes, request).then(([status, body, contentType]) => {
      if (status === 401) response.setHeader('www-authenticate', 'Basic realm="shop"')
      response.writeHead(status, {
        'content-type': contentType ?? 'application/json',
        'cache-control': 'no-store',
      })
      response.end(contentType ? body : `${JSON.stringify(body)}\n`)
    }, console.error)
  })
}

async function handle(routes: Record<string, Route>, request: IncomingMessage): Promise<Reply> {
  const { method, url = '', headers } = request
  const route = routes[`${method} ${url.split('?')[0]}`]
  const user = authenticate(request)
  if (route === undefined) return [404, { error: `Use one of ${Object.keys(routes).join(', ')}.` }]
  if (user === undefined) return [401, { error: 'Log in as ada or bob, with the password "demo".' }]
  // A form on another site cannot send this content type.
  if (method === 'POST' && !headers['content-type']?.startsWith('application/json'))
    return [415, { error: 'Send application/json.' }]
  if (method === 'POST' && !(Number(headers['content-length']) <= BODY_MAX_BYTES))
    return [413, { error: `Send a Content-Length of at most ${BODY_MAX_BYTES}.` }]
  try {
    return await route(user, method === 'POST' ? await json(request).catch(() => undefined) : undefined)
  } catch (error) {
    if (error instanceof z.ZodError) return [400, { error: z.prettifyError(error) }]
    console.error(error)
    // The record may be stored after all, and its id keeps a second copy out.
    return [503, { error: 'Please send the request again, with the same id.' }]
  }
}

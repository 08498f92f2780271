// The recipes import frameworks that this repository does not install. These declarations stand in for the few names that they
// use, so the compiler checks a recipe's use of Vltava, but not its use of the framework. After changing a recipe, run it in a new
// project of that framework, and update the version that its page names.

const NEXT = `
declare module 'next/server' {
  export function connection(): Promise<void>
}`

const NEST = `
declare module '@nestjs/common' {
  export function Inject(token: symbol): ParameterDecorator
  export function Injectable(): ClassDecorator
  export function Module(metadata: { providers: unknown[] }): ClassDecorator
}
declare module '@nestjs/testing' {
  interface TestingModule {
    get<T>(provider: new (...parameters: never[]) => T): T
    init(): Promise<unknown>
    close(): Promise<void>
  }
  interface Builder {
    overrideProvider(token: symbol): { useValue(value: unknown): Builder }
    compile(): Promise<TestingModule>
  }
  export const Test: { createTestingModule(metadata: { imports: unknown[] }): Builder }
}
declare module 'esbuild' {
  export function transformSync(source: string, options: object): { code: string }
}
declare function test(name: string, run: () => Promise<void>, timeoutMs: number): void
declare function expect<T>(actual: T): { toEqual(expected: T): void }`

export const FRAMEWORK_DECLARATIONS = NEXT + NEST

/** For the samples of the HTTP guide, which test/http/frameworks.slow.test.ts runs with the real frameworks. */
export const SERVER_DECLARATIONS = `
declare module 'express' {
  type Middleware = (req: import('node:http').IncomingMessage, res: import('node:http').ServerResponse) => unknown
  const express: { (): { all(path: string, serve: Middleware): void; use(serve: Middleware): void }; json(): Middleware }
  export default express
}
declare module 'fastify' {
  interface Request { raw: import('node:http').IncomingMessage }
  interface Reply { raw: import('node:http').ServerResponse; hijack(): void }
  interface Instance {
    register(plugin: (instance: Instance) => Promise<void>): void
    removeAllContentTypeParsers(): void
    addContentTypeParser(type: string, parse: (request: Request, body: unknown, done: (error: null) => void) => void): void
    all(path: string, serve: (request: Request, reply: Reply) => Promise<void>): void
    addHook(name: 'preClose', hook: () => Promise<void>): void
  }
  export default function Fastify(): Instance
}`

/** The pages whose samples are the files of one project. Each sample begins with its path in a comment. */
export const RECIPE_PAGES: readonly string[] = [
  'docs/guides/nextjs.md',
  'docs/guides/nestjs.md',
  'docs/reference/testing.md',
]

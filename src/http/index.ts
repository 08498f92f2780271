// The entry point `vltava/http`. Nothing that it imports depends on Node.
export { createHandler, type Handler, type HandlerOptions } from './handler.ts'
export type { AccessRequest } from './router.ts'

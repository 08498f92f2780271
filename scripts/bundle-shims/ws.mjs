// Stands in for `ws` in the bundle of the commands: `require` loads the package from node_modules faster than `import` does.
import { createRequire } from 'node:module'

export const { WebSocket, WebSocketServer } = createRequire(import.meta.url)('ws')

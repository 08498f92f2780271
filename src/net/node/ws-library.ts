// Loads ws so that it also works in users' bundles and test runners.
import '../../platform/node/global-require.ts'

import * as imported from 'ws'
import {
  BUFFERED_CHUNKS_MAX,
  CLOSE_TIMEOUT_MS,
  MESSAGE_MAX_BYTES,
  WEBSOCKET_FRAGMENTS_MAX,
} from '../../model/limits.ts'
import { removeGlobalRequire } from '../../platform/node/global-require.ts'
import { requireNodeEntry } from '../../platform/node/optional-package.ts'

removeGlobalRequire()

// Jest's jsdom environment resolves ws to its browser stub, which only throws.
const ws = 'WebSocketServer' in imported ? imported : (requireNodeEntry('ws') as typeof imported)

export const WebSocket: typeof imported.WebSocket = ws.WebSocket
export type WebSocket = imported.WebSocket
export const WebSocketServer: typeof imported.WebSocketServer = ws.WebSocketServer
export type WebSocketServer = imported.WebSocketServer

/** ws options for both client and server (SEC-01). */
export const WS_OPTIONS = {
  // Clients compress record batches themselves. Compression here would cost CPU and allow compression bombs.
  perMessageDeflate: false,
  maxPayload: MESSAGE_MAX_BYTES,
  maxFragments: WEBSOCKET_FRAGMENTS_MAX,
  maxBufferedChunks: BUFFERED_CHUNKS_MAX,
  // UTF-8 validation is not needed: text messages are rejected, and close reasons are reduced to ASCII.
  skipUTF8Validation: true,
  closeTimeout: CLOSE_TIMEOUT_MS,
} as const

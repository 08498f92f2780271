import { createNodeMac } from '../../src/io/platform/node/node-crypto.ts'
import { macContract } from './mac-contract.ts'

macContract('node', createNodeMac)

import { defineConfig } from 'vite'

// One script with a fixed name, which the server has a route for.
export default defineConfig({
  root: 'page',
  build: {
    outDir: '../dist/page',
    emptyOutDir: true,
    rolldownOptions: { output: { entryFileNames: 'main.js', codeSplitting: false } },
  },
})

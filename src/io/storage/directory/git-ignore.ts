// The .gitignore file of a data directory. If the directory lies inside a Git repository, the file keeps its records and secrets from being
// committed.
export const GIT_IGNORE_NAME = '.gitignore'
export const GIT_IGNORE_TEXT = '# Created by Vltava. This directory holds records and secrets.\n*\n'

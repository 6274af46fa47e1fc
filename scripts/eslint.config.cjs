// The ESLint configuration of lint.sh, which provides these modules through NODE_PATH.
const js = require('@eslint/js')
const globals = require('globals')

const web = ['manager/console/web/**/*.js']

module.exports = [
	js.configs.recommended,
	{files: web, languageOptions: {globals: globals.browser}},
	{ignores: web, languageOptions: {globals: globals.node}},
]

// The user's access to one database. Entered credentials stay in this page's memory only.

import {ask} from '../../api.js'
import {databaseBy} from '../../data.js'
import {h, replace, sentence} from '../../dom.js'
import {areDown, failedMachines} from '../../health.js'
import {line} from './text.js'

/** @typedef {{type: string, value: (string|Reply[]|null), omitted?: number}} Reply */
/** @typedef {{key: string, type: string, ttl_ms: ?number, bytes: ?number, readOnly?: boolean}} KeyInfo */

/** valueOf returns the value of a reply, and throws if it is an error. @param {Reply} reply */
export function valueOf(reply) {
	if (reply.type !== 'error') return reply.value
	throw new Error(/^(TRYAGAIN The leader|CLUSTERDOWN)/.test(reply.value)
		? 'the database is unavailable because a shard has no primary: restart any machines that are down, and try again' : reply.value)
}

/** record converts a reply of alternating names and values to an object. @param {{value: Reply[]}} reply */
export const record = ({value: all}) => Object.fromEntries(all.flatMap((name, i) => i % 2 ? [] : [[name.value, all[i + 1].value]]))

/** show fills place with the result of load, or with its error. @param {Element} place @param {() => Promise<any>} load */
export const show = (place, load) => load().catch(error => h('p.refused', {role: 'alert'}, sentence(error))).then(content => replace(place, content))

/** deleted returns the error for an addition to a key that no longer exists. */
export const deleted = () => new Error('the key was deleted in the meantime, so nothing was saved')

/** Session sends requests to the data routes of a database. */
export class Session {
	/** @type {?object} null until the user has logged in; empty for the user's own account */
	credentials = null
	/** The logical database. */
	number = 0
	/** @type {string[]} the lines typed at the prompt, which may contain secrets and are not stored */
	history = []

	/** @param {number} uid */
	constructor(uid) { this.uid = uid }

	get db() { return databaseBy(this.uid) }

	/** @param {'commands'|'keys'|'sample'} route @param {object} body */
	post(route, body) {
		return ask('POST', `/v1/bdbs/${this.uid}/data/${route}`, {credentials: this.credentials, db: this.number, ...body}).catch(error => {
			const failed = error.code === 'db_unavailable' && !this.db?.available ? failedMachines([this.db]) : []
			if (failed.length) error.message = `the database is unavailable because ${areDown(failed)}`
			throw error
		})
	}

	/** read runs one command and returns its complete reply. @param {...(string|number)} args escaped text */
	async read(...args) {
		const {replies: [reply], notice} = await this.post('commands', {commands: [line(...args)]})
		if (notice) throw new Error(notice)
		return valueOf(reply)
	}

	/**
	 * edit runs commands if a read still returns the expected value, and returns their results.
	 * Several commands are a transaction.
	 * @param {Array<Array<string|number>>} commands @param {Array<string|number>} check @param {?string} value
	 */
	async edit(commands, check, value) {
		const {replies: [all]} = await this.post('commands', {commands: commands.map(args => line(...args)),
			transaction: commands.length > 1, expect: {command: line(...check), value}})
		return valueOf(all).map(valueOf)
	}

	/**
	 * machines returns where to send a command that covers only one node in cluster mode. 0 is any machine.
	 * @param {boolean} [primaries] whether to leave out machines that have only replicas
	 */
	machines(primaries = false) {
		if (!this.db.oss_cluster) return [0]
		const all = new Set(this.db.parts.filter(s => s.status === 'active' && (!primaries || s.role === 'master')).map(s => +s.node_uid))
		return all.size ? [...all].sort((a, b) => a - b) : [0]
	}
}

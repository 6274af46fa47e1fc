// Frame of the console: which page is shown, search, and what holds for all pages.

import {get, onStranger} from './api.js'
import {asOf, cluster, may, me, outdated, refresh} from './data.js'
import {h, replace, sentence} from './dom.js'
import {clock, offset, zone} from './format.js'
import {askPassword} from './login.js'
import {follow} from './news.js'
import {openSearch} from './search.js'

// A feature brings its page; this list says which there are, and which right shows it in the menu.
const pages = {
	databases: ['Databases', () => import('./pages/databases.js'), 'view_all_bdbs_info'],
	machines: ['Machines', () => import('./pages/machines.js'), 'view_all_nodes_info'],
	cluster: ['Cluster', () => import('./pages/cluster.js'), 'view_cluster_info'],
	alerts: ['Alerts', () => import('./pages/alerts.js'), 'view_all_bdbs_alerts'],
	access: ['Access control', () => import('./pages/access.js'), 'own_account'],
	log: ['Log', () => import('./pages/log.js'), 'view_logged_events'],
	database: ['', () => import('./pages/database.js')],
	create: ['', () => import('./pages/create.js'), 'create_bdb'],
}
const above = {database: 'databases', create: 'databases'}
const $ = id => document.getElementById(id)

let last = '', turn = 0

async function go() {
	const mine = ++turn
	if (location.hash === '#/log/alerts') history.replaceState(null, '', '#/alerts/settings')
	const [name, ...rest] = (location.hash.slice(2) || 'databases').split('/').map(text => { try { return decodeURIComponent(text) } catch { return text } })
	document.body.classList.add('loading') // seen only if it takes longer than a moment
	const {title, alone, body} = await show(pages[name] ?? pages.databases, rest)
	if (mine !== turn) return // somebody was faster than the page
	document.body.classList.remove('loading')
	document.title = `${title} – ${alone ? 'Quorate' : cluster.name}`
	document.body.classList.toggle('alone', !!alone)
	replace($('main'), body)
	frame(above[name] ?? (pages[name] ? name : 'databases'))
	if (!alone && sessionStorage.getItem('typed')) (await import('./elsewhere.js')).unpack($('main'))
}

async function show([, load, right], rest) {
	try {
		const page = load()
		if (!asOf) {
			const alone = await before()
			if (alone) return alone
			await refresh()
		}
		return right && !may(right) ? forbidden() : await (await page).default(rest)
	} catch (error) {
		return failed(error)
	}
}

// before is the page for who has no session, or no cluster yet; else null. What it asks is answered to everybody.
async function before() {
	const found = await get('/v1/bootstrap', {once: true})
	if (found.bootstrap_status.state === 'completed' && found.local_node_info) return null
	return (await import('./pages/start.js')).default(found)
}

// failed keeps the frame, and says what can be done.
const failed = error => ({title: 'Not shown', body: h('div.empty', h('h1', 'This page can’t be shown.'), h('p', `${sentence(error)} This error does not affect the databases.`),
	h('button', {type: 'button', onclick: () => location.reload()}, 'Try again'))})

// forbidden is for who has typed the address of a page that isn't in his menu.
const forbidden = () => ({title: 'Not shown', body: h('div.empty', h('h1', 'Your roles do not allow this page.'), h('p', 'Ask an administrator for another role.'),
	h('a.button', {href: '#/access/me'}, 'My account'))})

function frame(here) {
	$('cluster').textContent = cluster.name
	$('me').textContent = me.name.split(/[ @]/)[0]
	$('zone').textContent = `${clock(Date.now())} ${offset(Date.now())}`
	$('zone').title = `Times are in ${zone.name}. Press for ${zone.utc ? 'your own zone' : 'UTC'}.`
	if (here) replace($('nav'), Object.entries(pages).filter(([, [label, , right]]) => label && may(right)).map(([key, [label]]) =>
		h('a', {href: '#/' + key, 'aria-current': key === here && 'page'}, label)))
}

addEventListener('hashchange', async () => {
	if (!location.hash.startsWith('#/')) return
	if (outdated) return location.reload()
	const other = location.hash.split('/')[1] !== last.split('/')[1]
	last = location.hash
	await go()
	if (other) { scrollTo(0, 0); $('main').focus({preventScroll: true}) }
	const sought = $('main').querySelector('.sought')
	sought?.scrollIntoView({block: 'center'})
	sought?.querySelector('input, select, textarea')?.focus({preventScroll: true})
})
addEventListener('keydown', e => {
	if (e.key !== '/' || e.ctrlKey || e.metaKey || e.altKey || e.target.closest('input, textarea, select, dialog')) return
	e.preventDefault()
	openSearch()
})
$('find').addEventListener('click', openSearch)
$('zone').addEventListener('click', () => { zone.toggle(); frame(); go() })
$('me').addEventListener('click', () => { location.hash = '#/access/me' })
setInterval(frame, 20000)
onStranger(askPassword)
if (location.hash.includes('?')) (await import('./elsewhere.js')).arrive()
await go()
if (asOf) follow()
// The rest comes now: pages open at once later, also when this machine doesn't answer.
setTimeout(() => { for (const load of [() => import('./elsewhere.js'), ...Object.values(pages).map(([, load]) => load)]) load().catch(() => {}) }, 500)

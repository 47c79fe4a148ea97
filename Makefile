# Everything here starts from a bare checkout on Debian with Python >= 3.11.
.DEFAULT_GOAL := help
SHELL := /bin/bash
.SHELLFLAGS := -euo pipefail -c
.DELETE_ON_ERROR:
.ONESHELL:
.NOTPARALLEL:

# Or each of the hundreds of processes that tests start would compile all modules anew.
unexport PYTHONDONTWRITEBYTECODE

PYTHON ?=
VENV := .venv
BIN := $(VENV)/bin
PIP := $(BIN)/python -m pip install --quiet --disable-pip-version-check
NODE_MODULES := scripts/javascript/node_modules
# The programs that the tests run; etcdscope_lab.programs finds or downloads them, and prints their versions.
QUICK_PROGRAMS := etcd@3.5 etcdctl@3.5
PROGRAMS := $(QUICK_PROGRAMS) etcd@3.4 etcdctl@3.4 prometheus promtool victoria-metrics alertmanager kubectl
SLOW_PROGRAMS := $(PROGRAMS) etcd@3.5.16 kube-apiserver@1.34 kube-controller-manager@1.34 kube-scheduler@1.34 helm weed age zstd actionlint
# Every run has the same hash order and the same examples of Hypothesis. TEST_SEED=17 selects others.
TEST_SEED ?=
PYTEST := PYTHONHASHSEED=$(or $(TEST_SEED),0) $(BIN)/python -m pytest -q --durations=15 --durations-min=5 $(if $(TEST_SEED),--hypothesis-seed=$(TEST_SEED))
LANES := -n 2 --dist worksteal
# System tests mostly wait, so several workers share two cores; a file stays in one worker.
SYSTEM_LANES := -n 3 --dist loadfile --no-loadscope-reorder
# Arguments of `make simulate`.
SEEDS ?=
# Arguments of `make drill`: the names of drills, and --lanes.
DRILL ?=
# Where `make install` puts the commands.
PREFIX ?= /usr/local
# The links need an absolute path, and zsh does not expand the tilde in PREFIX=~/.local.
override PREFIX := $(abspath $(patsubst ~/%,$(HOME)/%,$(PREFIX)/))
# Arguments of the `bench-` targets; see docs/benchmarks.md.
BENCH ?=
# How long `make soak` lasts.
SOAK ?= 2h
# Arguments of `make fuzz`; see docs/contributing/defences.md.
FUZZ ?=
# The address at which the result of `make site` will be published.
SITE_URL ?=

.PHONY: help
help: ## list the targets
	@grep -hE '^[a-z-]+:.*## ' $(MAKEFILE_LIST) | sed -E 's/:.*## /\t/' | expand -t 17

.PHONY: install
install: ## install into PREFIX/libexec/etcdscope, and link the commands into PREFIX/bin
	@home="$(PREFIX)/libexec/etcdscope"
	$(MAKE) --no-print-directory --always-make VENV="$$home" "$$home/made-with"
	pip=("$$home/bin/python" -m pip install --quiet --disable-pip-version-check --no-deps)
	"$${pip[@]}" --require-hashes -r requirements/build.txt -r requirements/runtime.txt
	"$${pip[@]}" --no-build-isolation --no-index .
	mkdir -p "$(PREFIX)/bin"
	ln -sf "$$home/bin/etcdscope" "$$home/bin/kubectl-etcdscope" "$(PREFIX)/bin/"
	echo "installed $(PREFIX)/bin/etcdscope"

.PHONY: uninstall
uninstall: ## remove what `make install` has put into PREFIX; configuration and data stay
	@home="$(PREFIX)/libexec/etcdscope"
	if [ ! -f "$$home/made-with" ]; then
	  echo "make install has put nothing into $(PREFIX). If it used another directory, name that with PREFIX=DIR." >&2
	  exit 0
	fi
	for command in etcdscope kubectl-etcdscope; do
	  link="$(PREFIX)/bin/$$command"
	  if [ "$$link" -ef "$$home/bin/$$command" ]; then rm "$$link"; fi # pip may have replaced it
	done
	rm -rf "$$home"
	echo "removed $$home"

.PHONY: demo
demo: $(VENV)/runtime ## a real local cluster, real faults and a tour, with the web UI
	$(BIN)/etcdscope demo

.PHONY: runtime
runtime: $(VENV)/runtime ## only what etcdscope and its lab need to run, in .venv

.PHONY: setup
setup: $(VENV)/dev ## everything that check and test need, in .venv

.PHONY: lint
lint: $(VENV)/dev
	$(BIN)/python -m pip check # the set-up resolves no dependencies, so a pin may be missing
	$(BIN)/ruff format --check .
	$(BIN)/ruff check .
	$(BIN)/lint-imports

define types_and_unit_tests
$(BIN)/mypy & types=$$! # it has one thread, and the tests leave it some time
$(PYTEST) -m "not system and not replay and not exhaustive and not nightly" $(LANES)
wait $$types
endef

.PHONY: check
check: lint ## format, lint, types, import rules, unit tests; no network
	$(types_and_unit_tests)

.PHONY: check-js
check-js: build/javascript/api.d.ts ## lint and types of the web UI's JavaScript; needs Node.js 18.18 or later, and npm
	node --test-reporter=spec scripts/javascript/checks.test.js

build/javascript/api.d.ts: schemas/openapi.json $(NODE_MODULES)/.package-lock.json
	$(NODE_MODULES)/.bin/openapi-typescript $< --output $@ \
	  --root-types --root-types-no-schema-prefix --default-non-nullable=false

$(NODE_MODULES)/.package-lock.json: scripts/javascript/package-lock.json
	@if ! command -v npm >/dev/null; then
	  echo "This check needs Node.js and npm: install them (Debian: apt-get install nodejs npm) and run make again." >&2
	  exit 1
	fi
	npm ci --prefix scripts/javascript

# Runs a command beside the rest of the recipe.
# However the recipe ends, it waits for the command, prints its output, and fails if that does.
define in_background
mkdir -p build
$(1) >build/$@.log 2>&1 & background=$$!
trap 'status=$$?; wait $$background || status=1; cat build/$@.log; exit $$status' EXIT
endef

# Tests that only compute get the CPU time that real clusters leave idle, and so take longer.
IDLE_PYTEST := nice -n 19 env $(PYTEST) --timeout 3600

.PHONY: test
test: lint browser ## check, and beside it the main faults and repairs on real etcd, and the web UI in a browser
	@$(BIN)/python -m etcdscope_lab.programs $(QUICK_PROGRAMS)
	echo "Checking types and running the unit tests. The tests on real etcd run meanwhile, and report at the end."
	$(call in_background,$(PYTEST) -m "quick and not slow and not live and not nightly")
	renice -n 19 -p $$$$ >/dev/null # the real clusters come first
	$(types_and_unit_tests)

REPLAYS := -m "replay and not system and not nightly" $(LANES)
EXHAUSTIVE := -m "exhaustive and not system and not replay and not nightly" $(LANES)

# Chromium drops its connections whenever another test's lab adds a network interface.
define system_tests
$(BIN)/python -m etcdscope_lab.programs $(SLOW_PROGRAMS)
failed=0
$(PYTEST) -m "browser and slow and not live and not nightly" $(LANES) || failed=1
$(PYTEST) -m "system and slow and not live and not browser and not nightly" $(SYSTEM_LANES) || failed=1
exit $$failed
endef

.PHONY: test-slow
test-slow: $(VENV)/dev browser ## the other tests of CI, with a sample of each matrix; needs micromamba, mamba or conda
	@compute() {
	  failed=0
	  $(IDLE_PYTEST) $(REPLAYS) || failed=1
	  $(IDLE_PYTEST) $(EXHAUSTIVE) || failed=1
	  return $$failed
	}
	$(call in_background,compute)
	$(system_tests)

.PHONY: replays
replays: $(VENV)/dev ## the scenarios, seeds and other tests that simulate minutes of a cluster
	$(PYTEST) $(REPLAYS)

.PHONY: exhaustive
exhaustive: $(VENV)/dev ## the other long unit tests: all recordings, and thousands of inputs
	$(PYTEST) $(EXHAUSTIVE)

.PHONY: system-tests
system-tests: $(VENV)/dev browser
	$(system_tests)

# The stages of `make test-live`. They run one by one, since a busy machine has faults of its own.
STAGES ?= compute browser faults alone variants
live_compute := -m "nightly and not system" $(LANES)
live_browser := -m "browser and (live or nightly)"
live_faults := -m "live and not browser and not alone" $(SYSTEM_LANES)
live_alone := -m "live and not browser and alone"
live_variants := -m "nightly and system and not live and not browser" $(SYSTEM_LANES)
selection_of = $(or $(live_$(1)),$(error there is no stage $(1)))

.PHONY: test-live
test-live: $(VENV)/dev browser ## exact alerts and delays on real clusters, and the rest of each matrix; needs root and a quiet machine; STAGES=faults runs one stage
	$(BIN)/python -m etcdscope_lab.programs $(SLOW_PROGRAMS)
	failed=0
	$(foreach stage,$(STAGES),$(PYTEST) $(call selection_of,$(stage)) || failed=1;)
	exit $$failed

.PHONY: drill
drill: $(VENV)/dev ## break real clusters, and repair them by the printed steps (as root): DRILL="wiped frozen" ETCD=3.6
	$(if $(ETCD),TESTED_ETCD=$(ETCD)) $(BIN)/python -m tests.system.drill $(DRILL)

.PHONY: test-kubernetes
test-kubernetes: $(VENV)/dev ## build the image, and follow docs/deploy.md on a real kubeadm node; NODES=3 adds faults; needs root
	$(BIN)/python -m tests.system.kubeadm $(if $(NODES),--nodes $(NODES)) $(if $(KEEP),--keep "$(KEEP)") $(SITUATIONS)

.PHONY: test-rates
test-rates: $(VENV)/dev ## every scenario with scrapes every 15 and 30 s, and rationed in a fleet
	$(BIN)/python -m tests.scenarios.other_rates

.PHONY: simulate
simulate: $(VENV)/dev ## simulate the agent: SEEDS=17, or SEEDS=1000-1499
	$(BIN)/python -m tests.simulation $(SEEDS)

.PHONY: test-etcd
test-etcd: $(VENV)/dev ## operations, backups and the main faults on another etcd, from PATH or Debian: ETCD=3.6
	export TESTED_ETCD=$(or $(ETCD),$(error name a version, as in ETCD=3.6))
	$(PYTEST) -m "etcd and not live" $(SYSTEM_LANES) tests/system/tools/operations tests/system/tools/backup \
	  $(patsubst %,tests/system/live/test_%.py,operations main_faults tls newer_etcd)

.PHONY: test-etcd-live
test-etcd-live: $(VENV)/dev ## the campaigns of test-live on another etcd: ETCD=3.6
	export TESTED_ETCD=$(or $(ETCD),$(error name a version, as in ETCD=3.6))
	$(PYTEST) -m live $(patsubst %,tests/system/live/test_%.py,faults network planned space operations tls write_latency three_series)

.PHONY: record-series
record-series: $(VENV)/dev ## record the clusters that CI replays, of a series and mixed with the one before (as root): ETCD=3.7
	$(BIN)/python -m tests.series.record $(or $(ETCD),$(error name a version, as in ETCD=3.7))

.PHONY: dist
dist: $(VENV)/runtime ## wheel, source archive and Helm chart, in dist/
	rm -rf dist
	$(BIN)/python -m hatchling build
	helm=$$($(BIN)/python -m etcdscope_lab.programs helm | cut -f3)
	"$$helm" package deploy/helm/etcdscope --destination dist

.PHONY: browser
browser: ## Debian's Chromium, in which the web UI is tested
	@if command -v chromium-headless-shell >/dev/null; then exit 0; fi
	if ! command -v apt-get >/dev/null || [ "$$(id -u)" != 0 ]; then
	  command -v chromium >/dev/null || echo "chromium is not installed, so the tests of the web UI will be skipped." >&2
	  exit 0
	fi
	echo "installing Debian's chromium, in which the web UI is tested" >&2
	export DEBIAN_FRONTEND=noninteractive
	apt-get update -qq
	apt-get install -y -qq --no-install-recommends chromium-headless-shell fonts-dejavu-core >/dev/null

.PHONY: format
format: $(VENV)/dev ## format the code with ruff
	$(BIN)/ruff format .
	$(BIN)/ruff check --fix .

.PHONY: docs
docs: reference site ## generate the reference docs, the completion scripts and the dashboards, and build the site

.PHONY: site
site: $(VENV)/dev ## build the manual's site into build/site/html; fails on a broken link
	$(BIN)/python -m scripts.site $(SITE_URL)

.PHONY: reference
reference: $(VENV)/dev ## generate the reference docs and the dashboards
	$(BIN)/python scripts/detectors_page.py
	$(BIN)/python -m scripts.rules_page
	$(BIN)/python -m scripts.scheduling_page
	$(BIN)/python -m scripts.versions_page
	$(BIN)/python -m scripts.platforms_page
	$(BIN)/python -m scripts.commands_page
	$(BIN)/python -m scripts.completion_scripts
	$(BIN)/python -m scripts.api_page
	$(BIN)/python -m scripts.configuration_page
	$(BIN)/python -m scripts.dashboards

.PHONY: dashboards
dashboards: $(VENV)/dev ## check the dashboards against Grafana's published schema; needs npm
	npm install --silent --ignore-scripts --prefix build/grafana @grafana/schema@13.2.3 typescript@5.9.3
	$(BIN)/python -m scripts.grafana.typed > build/grafana/boards.ts
	build/grafana/node_modules/.bin/tsc --noEmit --strict --skipLibCheck --module preserve --target es2022 build/grafana/boards.ts

.PHONY: bench-detect
bench-detect: $(VENV)/dev ## seconds from fault to incident, median of five; etcdscope alone
	$(BIN)/python -m bench.faults --only faults works healthy --repeats 5 --soak 10 $(BENCH)

.PHONY: bench-faults
bench-faults: $(VENV)/dev ## messages about faults, beside Prometheus (as root): BENCH="--peer-rules FILE"
	$(BIN)/python -m bench.beside_prometheus $(BENCH)

.PHONY: bench-cost
bench-cost: $(VENV)/dev ## CPU, memory and writes for healthy clusters (as root): BENCH="--before COMMIT"
	$(BIN)/python -m bench.idle_cost $(BENCH)

.PHONY: bench-cause
bench-cause: $(VENV)/dev ## seconds to the right cause, beside another commit (as root): BENCH="--before COMMIT"
	$(BIN)/python -m bench.time_to_cause $(BENCH)

.PHONY: bench-impact
bench-impact: $(VENV)/dev ## what is said of clients, beside what a real Kubernetes' got (as root): BENCH="120-139"
	$(BIN)/python -m bench.impact $(BENCH)

.PHONY: bench-outage
bench-outage: $(VENV)/dev ## every cluster of a fleet loses a member (as root): BENCH="--before COMMIT"
	$(BIN)/python -m bench.capacity $(BENCH)

.PHONY: bench-scale
bench-scale: $(VENV)/dev ## what reading costs a cluster of 2.3 GB: BENCH="--keep DIRECTORY"
	$(BIN)/python -m bench.scale $(BENCH)

.PHONY: bench-width
bench-width: $(VENV)/dev ## CPU and memory of each command and route: BENCH="--before COMMIT"
	$(BIN)/python -m bench.width $(BENCH)

.PHONY: bench-memory
bench-memory: $(VENV)/dev ## an agent's memory over 45 minutes with outages (as root)
	$(BIN)/python -m bench.capacity.memory $(BENCH)

.PHONY: soak
soak: $(VENV)/dev ## two hours of faults, floods and kill -9 for one agent (as root): SOAK=25m
	$(BIN)/python -m bench.soak $(SOAK)

.PHONY: fuzz
fuzz: build/fuzz-tools ## search inputs that break parsers: FUZZ="60 log paste" (seconds each, which)
	PYTHONPATH=src:. build/fuzz-tools/bin/python -m tests.fuzz $(FUZZ)

build/fuzz-tools: requirements/runtime.txt requirements/fuzz.txt | $(VENV)/made-with
	rm -rf $@
	$(BIN)/python -m venv $@
	$@/bin/python -m pip install --quiet --disable-pip-version-check --no-deps --require-hashes -r requirements/runtime.txt -r requirements/fuzz.txt

.PHONY: tour-picture
tour-picture: $(VENV)/dev build/picture-tools ## docs/tour.webp: the web UI during a real tour (as root)
	$(BIN)/python -m scripts.tour_frames kill slow quorum
	build/picture-tools/bin/python scripts/tour_picture.py build/tour docs/tour.webp

.PHONY: pictures
pictures: $(VENV)/dev browser ## docs/pictures: the fleet, an incident, top and a bench report (as root; needs tmux)
	$(BIN)/python -m scripts.pictures

build/picture-tools: requirements/picture.txt
	rm -rf $@
	$(BIN)/python -m venv $@
	$@/bin/python -m pip install --quiet --disable-pip-version-check --no-deps --require-hashes -r $<

.PHONY: clean
clean: ## remove .venv, caches and build output
	rm -rf $(VENV) $(NODE_MODULES) .mypy_cache .pytest_cache .ruff_cache .import_linter_cache .hypothesis build dist
	find src lab tests bench -name __pycache__ -type d -prune -exec rm -rf {} + 2>/dev/null || true

# ---- set-up: installs only what is pinned by hash, again only when the pins change. --no-deps: pip would
# resolve `package[extra]` anew and refuse all as soon as that package has a newer release.

$(VENV)/runtime: requirements/build.txt requirements/runtime.txt pyproject.toml lab/pyproject.toml | $(VENV)/made-with
	@echo "setting up $(VENV) to run etcdscope" >&2
	$(PIP) --no-deps --require-hashes -r requirements/build.txt -r requirements/runtime.txt
	$(PIP) --no-deps --no-build-isolation --no-index --editable . --editable ./lab
	@touch $@

$(VENV)/dev: requirements/dev.txt pyproject.toml lab/pyproject.toml | $(VENV)/made-with
	@echo "setting up $(VENV) to work on etcdscope" >&2
	$(PIP) --no-deps --no-compile --require-hashes -r requirements/dev.txt
	$(PIP) --no-deps --no-build-isolation --no-index --editable . --editable ./lab
	@touch $@

$(VENV)/made-with:
	@for python in $(PYTHON) python3 python3.14 python3.13 python3.12 python3.11; do
	  if "$$python" -c 'import sys; sys.exit(not (3, 11) <= sys.version_info[:2] <= (3, 14))' 2>/dev/null; then
	    if ! "$$python" -c 'import ensurepip, venv' 2>/dev/null; then
	      echo "$$python has no venv module: install it (Debian: apt-get install python3-venv) and run make again." >&2
	      exit 1
	    fi
	    "$$python" -m venv --clear $(VENV)
	    echo "$$python" > $@
	    exit 0
	  fi
	done
	echo "etcdscope needs Python 3.11 to 3.14: install one, or name it with make PYTHON=/path/to/python3." >&2
	exit 1

# ---- pins: one resolution (dev), of which the others are parts

COMPILE := $(BIN)/uv pip compile --quiet --universal --python-version 3.11 --generate-hashes \
	--no-header --no-annotate --no-emit-index-url --no-emit-find-links
UPGRADE ?=

.PHONY: pins
pins: $(VENV)/dev ## compile pyproject.toml into requirements/ (UPGRADE=--upgrade takes newer ones)
	$(PIP) uv
	$(COMPILE) $(UPGRADE) pyproject.toml --all-extras --group dev --output-file requirements/dev.txt
	$(COMPILE) $(UPGRADE) pyproject.toml --extra age --extra apprise --extra s3 --constraint requirements/dev.txt --output-file requirements/runtime.txt
	$(COMPILE) $(UPGRADE) --group build --constraint requirements/dev.txt --output-file requirements/build.txt
	$(COMPILE) $(UPGRADE) --group fuzz --output-file requirements/fuzz.txt

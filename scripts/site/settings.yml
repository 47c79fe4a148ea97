# Zensical's settings. build.py adds the navigation, which it reads from docs/README.md.
# Do not set repo_url: with it, each page calls GitHub's API.
site_name: etcdscope
site_description: Monitors etcd clusters and reports what is wrong, why, and what to do.
docs_dir: sources
site_dir: html
use_directory_urls: false
extra_css: [assets/site.css]

theme:
  font: false # the default fonts come from Google
  logo: assets/icon.svg
  favicon: assets/icon.svg
  features:
    - content.code.copy
    - navigation.footer
    - navigation.path
    - toc.follow
  palette:
    - media: "(prefers-color-scheme)"
      toggle: { icon: lucide/sun-moon, name: Switch to light mode }
    - media: "(prefers-color-scheme: light)"
      scheme: default
      toggle: { icon: lucide/sun, name: Switch to dark mode }
    - media: "(prefers-color-scheme: dark)"
      scheme: slate
      toggle: { icon: lucide/moon, name: Follow the system's mode }

markdown_extensions:
  - scripts.site.extension:GitHubMarkdown
  - attr_list # takes the anchors from our extension
  - toc:
      permalink: true

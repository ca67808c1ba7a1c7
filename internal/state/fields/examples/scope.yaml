kind: scope
tenant: acme
name: orders:read
display_name: Read your orders
description: See what you have ordered and when it arrives.

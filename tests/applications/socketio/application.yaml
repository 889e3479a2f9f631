client: socketio
release: [chat, nginx]
difference: tasks.chat
